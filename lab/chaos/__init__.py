"""`eco2 lab chaos` injects faults into the lab's prod stack under load."""
