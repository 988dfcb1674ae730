"""The types that all services share: languages, user IDs, rewards and the rejection of a request."""
