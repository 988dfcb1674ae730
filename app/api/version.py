"""The version that the API reports. The images have no pyproject.toml, so a test keeps the two equal."""

VERSION = "0.12.0"
