"""What deals with Pulumi's engine: Outputs, the checks of arguments, errors, and the stack's state."""
