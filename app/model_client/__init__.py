"""A client for any model with an OpenAI-compatible chat completions API."""
