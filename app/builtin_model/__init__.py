"""The built-in model: SigLIP 2 recognises the item on a photo, and its rule gives the answer (docs/how-to/models.md)."""

import os

# onnxruntime reports to its makers unless this is set before it is imported.
os.environ["ORT_DISABLE_TELEMETRY"] = "1"
