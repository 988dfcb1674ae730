"""`eco2 check`: runs the routing model on files. JSON needs only the standard library."""
