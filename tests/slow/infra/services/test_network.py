"""Tests the NetworkPolicies for Istio and for an external PostgreSQL."""

from infra.services import namespaces
from tests.common.infra import variants
from tests.common.infra.network import peers_and_ports, policies
from tests.common.stacks import run_stack


def test_external_in_cluster_postgres_is_allowed_by_namespace() -> None:
    stack = run_stack("dev", **variants.SHARED_CLUSTER)
    clients = {resource.metadata["name"]: resource.spec for resource in stack.of_kind("NetworkPolicy")}
    databases = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "databases"}}}
    for client in ("character", "character-migration", "character-worker", "users-worker"):
        assert (databases, (5432,)) in list(peers_and_ports(clients[client], "Egress"))


def test_istio_sidecars_reach_istiod_and_skip_jobs() -> None:
    stack = run_stack("dev", **variants.MESH)
    injected = {
        resource.metadata["name"]
        for resource in stack.of_kind("Namespace")
        if resource.metadata["labels"].get("istio-injection") == "enabled"
    }
    assert injected == set(namespaces.APP)
    for resource in (resource for kind in ("Deployment", "Job") for resource in stack.of_kind(kind)):
        namespace = resource.metadata["namespace"]
        template = resource.spec["template"]
        if namespace not in injected:
            continue
        is_job = template["metadata"]["labels"].get("sidecar.istio.io/inject") == "false"
        assert is_job == resource.type.endswith(":Job")
        if not is_job:
            peers = [
                peer
                for peer, ports in peers_and_ports(policies(stack, namespace)[resource.name], "Egress")
                if ports == (15012,)
            ]
            assert [peer["podSelector"]["matchLabels"] for peer in peers] == [{"app": "istiod"}]


def test_switching_istio_restarts_exactly_the_pods_with_a_sidecar() -> None:
    def list_templates(istio: str) -> dict[tuple[str, str], object]:
        stack = run_stack("dev", **variants.MESH | {"istio": istio})
        workloads = (resource for kind in ("Deployment", "StatefulSet") for resource in stack.of_kind(kind))
        return {(resource.metadata["namespace"], resource.name): resource.spec["template"] for resource in workloads}

    inside, outside = list_templates("true"), list_templates("false")
    restarted = {key for key in inside if inside[key] != outside[key]}
    assert restarted == {key for key in inside if key[0] in namespaces.APP} | {("events", "events-worker")}
    assert not [key for key, template in outside.items() if key[0] in namespaces.APP and "istio" in str(template)]


def test_events_worker_joins_the_mesh_to_call_character() -> None:
    stack = run_stack("dev", **variants.MESH)
    labels = stack.one("Deployment", "events-worker").spec["template"]["metadata"]["labels"]
    assert labels["sidecar.istio.io/inject"] == "true"
    assert (15012,) in [ports for _, ports in peers_and_ports(policies(stack, "events")["events-worker"], "Egress")]
