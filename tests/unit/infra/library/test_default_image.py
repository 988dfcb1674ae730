"""Tests which image a broker gets without a setting, from its state and its cluster."""

import asyncio
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pulumi
import pytest
from google.protobuf.json_format import ParseDict
from google.protobuf.struct_pb2 import Struct

from eco2._routing.versions import Version
from infra.library.engine.errors import SettingsError
from infra.library.engine.resource_types import BROKER, RABBITMQ_CLUSTER
from infra.library.kubernetes.api import ClusterReadError, Object
from infra.library.rabbitmq import default_image
from infra.library.rabbitmq.default_image import DefaultImage
from infra.library.rabbitmq.versions import NEWEST_IMAGE, choose_image

CLAIM = {"name": "persistence-mq-server-0", "namespace": "shop"}
SETTING = "eco2:rabbitmqImage"
Choose = Callable[..., DefaultImage]


def broker(image: str, namespace: str = "shop") -> Object:
    return {"metadata": {"name": "mq", "namespace": namespace}, "spec": {"image": image}}


def deployed(image: str, namespace: str = "shop") -> Object:
    return {"type": RABBITMQ_CLUSTER, "outputs": broker(image, namespace)}


def component(image: str) -> Object:
    return {"type": BROKER, "outputs": {"host": "mq.shop.svc", "image": image}}


@pytest.fixture
def choose(monkeypatch: pytest.MonkeyPatch) -> Choose:
    def choose_with_state(*resources: Object, namespace: Any = "shop") -> DefaultImage:
        state = ParseDict({str(position): resource for position, resource in enumerate(resources)}, Struct())
        monkeypatch.setattr(default_image, "read_initial_state", lambda: state)
        return DefaultImage("mq", namespace)

    monkeypatch.setattr(default_image, "has_engine", lambda: True)
    monkeypatch.setattr(pulumi, "get_stack", lambda: "dev")
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: False)
    return choose_with_state


def check(choice: DefaultImage, live: Object | None = None, *, is_readable: bool = True, **listed: list[Object]) -> str:
    """Returns the refusal, or an empty string."""

    async def get(*_: str) -> Object | None:
        if not is_readable:
            raise ClusterReadError("the API server answered 403")
        return live

    async def list_objects(kind: str, _: str) -> list[Object]:
        return listed.get(kind, [])

    cluster: Any = SimpleNamespace(get=get, list_objects=list_objects)
    try:
        asyncio.run(choice.check_cluster(cluster, "shop"))
    except SettingsError as error:
        return str(error)
    return ""


@pytest.mark.parametrize(
    ("versions", "tag"),
    [
        ([], "4.4.2"),
        ([(4, 2, 5)], "4.2.9"),
        ([(4, 3), (4, 3, 8)], "4.3.9"),
        ([(4, 3, 12)], "4.3.12"),
        ([(4, 1, 1)], "4.1.1"),
        ([(4, 2, 9), (4, 3, 8)], ""),
        ([(4, 3, 8), None], ""),
    ],
)
def test_image_is_the_newest_known_patch_of_the_series(versions: list[Version | None], tag: str) -> None:
    assert choose_image(versions) == (tag and f"rabbitmq:{tag}-management")


def test_broker_in_another_namespace_is_another_broker(choose: Choose) -> None:
    assert choose(deployed("rabbitmq:4.2.9", "blog")).image == NEWEST_IMAGE


def test_unknown_namespace_matches_by_name_unless_the_series_differ(choose: Choose) -> None:
    assert choose(deployed("rabbitmq:4.2.9"), namespace=object()).image == "rabbitmq:4.2.9-management"
    with pytest.raises(SettingsError, match=SETTING):
        choose(deployed("rabbitmq:4.2.9"), deployed("rabbitmq:4.3.8", "blog"), namespace=object())


def test_deployed_image_without_a_version_needs_the_setting(choose: Choose) -> None:
    with pytest.raises(SettingsError, match=SETTING):
        choose(deployed(f"rabbitmq@sha256:{'0' * 64}"))


def test_component_names_the_series_only_after_its_broker_is_deleted(choose: Choose) -> None:
    assert choose(component("rabbitmq:4.1.1"), deployed("rabbitmq:4.3.8")).image == "rabbitmq:4.3.9-management"
    recovered = choose(component("rabbitmq:4.2.9"))
    assert recovered.image == "rabbitmq:4.2.9-management"
    assert not check(recovered, persistentvolumeclaims=[{"metadata": CLAIM}])


def test_live_broker_of_another_series_stops_the_update(choose: Choose) -> None:
    for choice in (choose(), choose(deployed("rabbitmq:4.2.9"))):
        assert f"{SETTING} rabbitmq:4.3.9-management" in check(choice, broker("rabbitmq:4.3.8"))
    assert SETTING in check(choose(), broker("own/rabbitmq:stable"))
    assert not check(choose(), broker("rabbitmq:4.4.1"))


def test_volumes_without_a_broker_stop_the_update(choose: Choose) -> None:
    assert SETTING in check(choose(), persistentvolumeclaims=[{"metadata": CLAIM}])
    assert SETTING in check(choose(), persistentvolumes=[{"spec": {"claimRef": CLAIM}}])
    others: list[Object] = [{"spec": {}}, {"spec": {"claimRef": CLAIM | {"namespace": "blog"}}}]
    assert not check(choose(), persistentvolumes=others)


def test_unreadable_cluster_stops_only_the_update_of_a_new_broker(
    choose: Choose, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert SETTING in check(choose(), is_readable=False)
    assert not check(choose(deployed("rabbitmq:4.2.9")), is_readable=False)

    warnings: list[str] = []
    monkeypatch.setattr(default_image, "warn_once", warnings.append)
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: True)
    assert not check(choose(), is_readable=False)
    assert SETTING in "".join(warnings)
