"""The stack's AWS resources."""
