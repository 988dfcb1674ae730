import pytest

from eco2._base.errors import CliError
from eco2._cli.render.objects import OPTIONS, PROTECTED_SYNC_OPTIONS, WAVE, check_known, render_object
from eco2._engine.markers import UNKNOWN
from tests.common.cli.rendering import Make


def test_pulumi_annotations_are_replaced_by_sync_wave(make_resource: Make) -> None:
    annotations = {"pulumi.com/waitFor": "condition=Ready", "rabbitmq.com/x": "kept"}
    content = render_object(make_resource("Queue", "q", metadata={"annotations": annotations}), 7)
    assert content["metadata"]["annotations"] == {"rabbitmq.com/x": "kept", WAVE: "7"}


def test_protected_resource_disables_argo_cd_prune_and_delete(make_resource: Make) -> None:
    assert (
        render_object(make_resource("Namespace", "n", protected=True), 0)["metadata"]["annotations"][OPTIONS]
        == PROTECTED_SYNC_OPTIONS
    )
    assert OPTIONS not in render_object(make_resource("Namespace", "n"), 0)["metadata"]["annotations"]


def test_unknown_value_error_names_setting(make_resource: Make) -> None:
    env = [{"name": "REDIS_HOST", "value": UNKNOWN}]
    store = make_resource("", "redis", type_="aws:elasticache/replicationGroup:ReplicationGroup")
    pod = make_resource("Deployment", "d", spec={"env": env}, by_property={"spec": frozenset({"urn::redis"})})
    with pytest.raises(CliError, match=r"REDIS_HOST of Deployment d \(from redis, .*elasticacheNodeType.*unset"):
        check_known([store, pod])


def test_unnamed_unknown_value_is_reported_by_path(make_resource: Make) -> None:
    with pytest.raises(CliError, match=r"spec\.ports\.0\.port of Service s"):
        check_known([make_resource("Service", "s", spec={"ports": [{"port": UNKNOWN}]})])


def test_unknown_values_are_allowed_in_secrets(make_resource: Make) -> None:
    check_known([make_resource("Secret", "s", data={"a": UNKNOWN})])


def test_job_name_changes_with_pod_template(make_resource: Make) -> None:
    def job(memory: str, **more: str) -> str:
        content = render_object(
            make_resource("Job", "migration-1a2b", spec={"template": {"memory": memory}}, **more), 3
        )
        return str(content["metadata"]["name"])

    assert job("1Gi").startswith("migration-1a2b-")
    assert job("1Gi") == job("1Gi", status="new"), "an unchanged Job was rendered differently"
    assert job("1Gi") != job("2Gi")


def test_shared_operator_is_never_pruned(make_resource: Make) -> None:
    operator = make_resource("Deployment", "operator", metadata={"annotations": {"eco2.dev/shared": "true"}})
    assert "Prune=false" in render_object(operator, 0)["metadata"]["annotations"]["argocd.argoproj.io/sync-options"]
