"""Makes a small, upright JPEG without metadata of any photo that is uploaded."""
