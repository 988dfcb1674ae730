"""The types and derivations behind app/topology.py. Import them from there."""
