"""The steps and workers that a developer has added to app/topology.py. Tests extend their fixed lists with these."""

from app import topology

_BUILT_IN = (topology.VISION, topology.RULE, topology.ANSWER, topology.REWARD_TASK, topology.WEBHOOK_TASK)
_ADDED_WORKER_NAMES = {task.worker for task in topology.TASKS} - {task.worker for task in _BUILT_IN}

ADDED_TASKS = [task for task in topology.TASKS if task not in _BUILT_IN]
ADDED_STEPS = [task for task in ADDED_TASKS if task in topology.SCAN_TASKS]
ADDED_WORKERS = [service for service in topology.SERVICES if service.name in _ADDED_WORKER_NAMES]
