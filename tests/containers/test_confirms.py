"""Many threads share one broker connection, and each gets the correct confirm for its own message."""

import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from amqp import Channel, Message
from amqp.exceptions import ChannelError, FrameSyntaxError, MessageNacked, NotFound

from app.messaging.confirms import Publication, PublisherPool
from tests.containers.support.application import Application


@pytest.fixture
def channel(application: Application) -> Iterator[Channel]:
    with application.amqp() as connection:
        yield connection.channel()


@pytest.fixture
def pool(application: Application) -> PublisherPool:
    return PublisherPool(application.amqp, connections=1)


def new_queue(channel: Channel, **arguments: object) -> str:
    return channel.queue_declare(f"test-{uuid.uuid4()}", exclusive=True, arguments=arguments).queue


def test_failed_publish_does_not_affect_its_batch(pool: PublisherPool, channel: Channel) -> None:
    roomy = new_queue(channel)
    full = new_queue(channel, **{"x-max-length": 0, "x-overflow": "reject-publish"})
    ends = {
        type(None): Publication("", roomy, Message(b"taken")),
        MessageNacked: Publication("", full, Message(b"refused")),
        ChannelError: Publication("", "no-such-queue", Message(b"returned")),
        FrameSyntaxError: Publication("", roomy, Message(b"not encoded", application_headers={"what": object()})),
    }
    with ThreadPoolExecutor(50) as threads:
        calls = [threads.submit(pool.publish, publication) for publication in [*ends.values()] * 100]
    assert [type(call.exception()) for call in calls] == [*ends] * 100
    assert channel.queue_declare(roomy, passive=True).message_count == 100


def test_publishing_resumes_after_channel_close(pool: PublisherPool, channel: Channel) -> None:
    queue = new_queue(channel)
    with pytest.raises(NotFound):
        pool.publish(Publication("no-such-exchange", queue, Message(b"lost")))
    pool.publish(Publication("", queue, Message(b"taken")))
    assert channel.basic_get(queue).body == b"taken"
