"""Reads the topology operator's custom resources into the routing model, and checks what only the operator adds."""
