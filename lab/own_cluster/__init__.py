"""`eco2 setup` and `eco2 doctor`: a stack on a cluster of the user's own. Nothing here needs Linux, root or Go."""
