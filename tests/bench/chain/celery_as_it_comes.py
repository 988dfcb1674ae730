"""Celery with its defaults (one pool process per core), plus only the settings that durability requires."""

from celery import Celery, chain

from tests.bench.chain.common import STEPS, Moments, Place, main, turns

QUEUES = [f"celery.{step}" for step in STEPS]


def celery_app(place: Place) -> Celery:
    celery = Celery("bench", broker=place.url)
    celery.conf.update(
        task_create_missing_queue_type="quorum",
        task_default_queue_type="quorum",
        broker_transport_options={"confirm_publish": True},
        task_acks_late=True,
        task_ignore_result=True,
        task_routes={queue: {"queue": queue} for queue in QUEUES},
    )
    for step, queue in enumerate(QUEUES):
        register(celery, place, step, queue)
    return celery


def register(celery: Celery, place: Place, step: int, name: str) -> None:
    def run(moments: Moments) -> Moments:
        return place.do(step, moments)

    celery.task(name=name)(run)


def work() -> None:
    celery_app(Place.of_environment()).Worker(queues=QUEUES, loglevel="WARNING", quiet=True).start()


def drive(count: int, per_second: float) -> None:
    place = Place.of_environment()
    celery = celery_app(place)
    first, *others = (celery.tasks[queue] for queue in QUEUES[: place.last + 1])
    turns(count, per_second, lambda sent: chain(first.s([sent]), *(task.s() for task in others)).apply_async())


if __name__ == "__main__":
    main(work, drive)
