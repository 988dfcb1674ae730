"""Server-sent events: a stream sends the current state if it is newer, then each change, and then ends."""

from pathlib import Path

from tests.common.clients import ModelControl, Scans


def test_stream_sends_every_step_and_ends_with_scan(photo: Path, scans: Scans, model: ModelControl) -> None:
    events = scans.events(scans.submit(photo))

    versions = [event.version for event in events]
    assert versions == sorted(set(versions)), "event IDs do not increase strictly"
    assert {event.name for event in events} == {"progress"}
    assert events[-1].data["status"] == "completed"
    steps = [event.data["step"] for event in events]
    assert [step for step in ("scan", "analyze", "answer", "complete") if step in steps][-2:] == ["answer", "complete"]
    progress = [event.data["progress"] for event in events]
    assert progress == sorted(progress)


def test_late_client_gets_current_state(photo: Path, scans: Scans, model: ModelControl) -> None:
    task_id = scans.submit(photo)
    scans.finish(task_id)
    events = scans.events(task_id)
    assert [event.data["status"] for event in events] == ["completed"]


def test_stream_returns_204_after_last_event(photo: Path, scans: Scans, model: ModelControl) -> None:
    task_id = scans.submit(photo)
    scans.settle(task_id)
    last = scans.events(task_id)[-1]
    response = scans.http.get(f"/task/{task_id}/events", headers={"Last-Event-ID": str(last.version)})
    assert (response.status_code, response.content) == (204, b"")


def test_stream_resumes_after_reconnect(photo: Path, scans: Scans, model: ModelControl) -> None:
    task_id = scans.submit(photo)
    with scans.stream(task_id) as stream:
        first = next(stream)
    rest = scans.events(task_id, **{"Last-Event-ID": str(first.version)})
    assert all(event.version > first.version for event in rest)
    assert rest[-1].data["status"] == "completed"


def test_two_streams_end_with_same_event(photo: Path, scans: Scans, model: ModelControl) -> None:
    task_id = scans.submit(photo)
    with scans.stream(task_id) as first, scans.stream(task_id) as other:
        assert list(first)[-1] == list(other)[-1]


def test_unknown_scan_stream_returns_404(scans: Scans) -> None:
    response = scans.http.get("/task/00000000-0000-4000-8000-000000000000/events")
    assert response.status_code == 404
    assert response.headers["content-type"] == "application/problem+json"
