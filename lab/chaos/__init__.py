"""`eco2 chaos` injects faults into the lab's prod stack under load."""
