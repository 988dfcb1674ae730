"""A stand-in for an OpenAI-compatible model. It has the same HTTP API, and classifies by colour and shape."""
