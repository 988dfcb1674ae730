"""The checks that setup and doctor run before a deployment. ``checks`` lists them, and each subject has a module."""
