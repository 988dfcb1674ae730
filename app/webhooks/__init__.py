"""Sends a finished scan's status to the user's URL, following the Standard Webhooks specification."""
