"""A preview without a cluster puts this folder on PYTHONPATH, so that it can adapt the program's process.

The code runs in the project's environment, which may have another version of Eco² or none. It therefore imports only
the standard library and Pulumi's SDK.
"""
