"""The built-in model, which identifies the item in a photo with SigLIP 2. See docs/how-to/models.md."""

import os

# onnxruntime sends telemetry unless this is set before it is imported.
os.environ["ORT_DISABLE_TELEMETRY"] = "1"
