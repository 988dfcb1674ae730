"""A Job that runs once for each version of the application's image."""

import hashlib
from dataclasses import dataclass

from ..library.kubernetes.job import Job, JobArgs
from .app_service import AppPodArgs


@dataclass(frozen=True, kw_only=True)
class AppJobArgs(AppPodArgs, JobArgs):
    def object_name(self, name: str) -> str:
        return job_name(name, self.images.app)


class AppJob(Job):
    """Ready when the Job has succeeded. A new image replaces it with a Job of another name."""

    TYPE = "eco2:app_job:AppJob"


def job_name(name: str, image: str) -> str:
    """A finished Job never runs again, so a new image gets a Job with a new name."""
    return f"{name}-{hashlib.sha256(image.encode()).hexdigest()[:10]}"
