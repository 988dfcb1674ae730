"""The FastAPI baseline: it accepts the same form as POST /classify/async and discards it."""

import uuid
from typing import Annotated

from fastapi import FastAPI, File, UploadFile

app = FastAPI()


@app.post("/classify/async", status_code=202)
async def classify(image: Annotated[UploadFile, File()]) -> dict[str, str]:
    await image.read()
    return {"task_id": str(uuid.uuid4())}
