from eco2._cli.render.waves import assign_waves
from tests.common.cli.rendering import Make

DEFINITION = {"group": "rabbitmq.com", "names": {"kind": "Queue"}}


def test_object_follows_its_dependencies(make_resource: Make) -> None:
    wave_of = assign_waves(
        [
            make_resource("Service", "b", needs=("urn::a",)),
            make_resource("ConfigMap", "a"),
            make_resource("Pod", "c", needs=("urn::b",)),
        ]
    )
    assert wave_of == {"urn::a": 0, "urn::b": 1, "urn::c": 2}


def test_child_inherits_component_dependencies(make_resource: Make) -> None:
    component = make_resource("", "component", type_="eco2:x:X", needs=("urn::a",))
    outer = make_resource("", "outer", type_="eco2:x:X", parent="urn::component")
    wave_of = assign_waves(
        [make_resource("ConfigMap", "a"), component, outer, make_resource("Pod", "b", parent="urn::outer")]
    )
    assert wave_of == {"urn::a": 0, "urn::b": 1}


def test_dependent_waits_for_whole_component(make_resource: Make) -> None:
    wave_of = assign_waves(
        [
            make_resource("", "component", type_="eco2:x:X"),
            make_resource("ConfigMap", "a", parent="urn::component"),
            make_resource("Pod", "b", parent="urn::component", needs=("urn::a",)),
            make_resource("Job", "c", needs=("urn::component",)),
        ]
    )
    assert wave_of["urn::c"] == 2


def test_unrendered_resources_keep_order_without_gaps(make_resource: Make) -> None:
    wave_of = assign_waves(
        [
            make_resource("ConfigMap", "a"),
            make_resource("", "nodes", type_="aws:eks/nodeGroup:NodeGroup", needs=("urn::a",)),
            make_resource("Secret", "password", needs=("urn::nodes",)),
            make_resource("Pod", "b", needs=("urn::password",)),
        ]
    )
    assert wave_of == {"urn::a": 0, "urn::b": 1}


def test_crd_is_in_first_wave(make_resource: Make) -> None:
    wave_of = assign_waves(
        [
            make_resource("ConfigMap", "a"),
            make_resource("CustomResourceDefinition", "queues", needs=("urn::a",), spec=DEFINITION),
            make_resource("Queue", "q", api="rabbitmq.com/v1beta1"),
            make_resource("Queue", "other", api="example.com/v1"),
        ]
    )
    assert wave_of == {"urn::a": 0, "urn::queues": 0, "urn::q": 1, "urn::other": 0}


def test_namespace_precedes_its_objects(make_resource: Make) -> None:
    wave_of = assign_waves(
        [
            make_resource("Pod", "a", namespace="scan"),
            make_resource("Namespace", "scan"),
            make_resource("Pod", "b", namespace="default"),
        ]
    )
    assert wave_of == {"urn::scan": 0, "urn::a": 1, "urn::b": 0}


def test_claim_shares_the_wave_of_its_first_pod_and_ingress_comes_last(make_resource: Make) -> None:
    spec = {"template": {"spec": {"volumes": [{"emptyDir": {}}, {"persistentVolumeClaim": {"claimName": "media"}}]}}}
    found = assign_waves(
        [
            make_resource("PersistentVolumeClaim", "media"),
            make_resource("Ingress", "site"),
            make_resource("Deployment", "elsewhere", namespace="other", spec=spec),
            make_resource("Job", "migrate", needs=("urn::media",), spec=spec),
            make_resource("Deployment", "web", needs=("urn::migrate",), spec=spec),
        ]
    )
    assert found == {"urn::elsewhere": 0, "urn::media": 1, "urn::migrate": 1, "urn::web": 2, "urn::site": 2}
