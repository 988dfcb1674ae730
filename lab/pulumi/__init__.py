"""Stand-ins for Pulumi's Python language host and AWS plugin, which no package registry provides.

They use the official gRPC protocols and inputs, so a program that runs with them also runs with the official ones. They
implement only a subset of the official features.
"""
