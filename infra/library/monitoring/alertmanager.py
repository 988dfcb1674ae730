"""The Alertmanager for the stack's Prometheus. prometheus-operator creates its pods."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pulumi
import yaml
from pulumi_kubernetes.core.v1 import Service, ServiceAccount, ServicePortArgs, ServiceSpecArgs

from ..engine.inputs import derive
from ..kubernetes import exceptions
from ..kubernetes.cluster import Images, Storage
from ..kubernetes.credentials import secret
from ..kubernetes.disruption import one_at_a_time
from ..kubernetes.flows import Flow, pods_of
from ..kubernetes.labels import labels, metadata_of, selector
from ..kubernetes.resources import Resources, requirements
from ..kubernetes.security import APP_UID, pod_context
from ..kubernetes.volumes import volume_claim
from .objects import MonitoringObject
from .prometheus import build_anti_affinity
from .receivers import AlertReceivers
from .rules import Alert, Severity, declare_rules, warning
from .targets import ALERTMANAGER as NAME
from .targets import PROMETHEUS, declare_monitor, endpoint
from .versions import ASSUMED_ALERTMANAGER, choose_version

PORT = 9093
GOSSIP_PORT = 9094
"""The port on which the pods share silences and sent notifications, so that each is sent only once."""
RESOURCES = Resources(cpu_request="10m", cpu_limit="500m", memory_request="64Mi", memory_limit="256Mi")
STORAGE = "1Gi"
FILES = "/etc/alertmanager/config"
"""Where the operator mounts the other keys of the configuration Secret. They are read for each notification."""

SLACK_TITLE = (
    '{{ if eq .Status "firing" }}{{ .CommonLabels.severity | title }}{{ else }}Resolved{{ end }}: '
    "{{ .GroupLabels.alertname }}{{ with .GroupLabels.namespace }} in {{ . }}{{ end }}"
)
SLACK_TEXT = """\
{{ range .Alerts.Firing }}• {{ .Annotations.summary }}
{{ end }}{{ range .Alerts.Resolved }}• Resolved: {{ .Annotations.summary }}
{{ end }}{{ if eq .Status "firing" }}{{ with .CommonAnnotations.description }}{{ . }}
{{ end }}{{ end }}{{ with index (or .Alerts.Firing .Alerts.Resolved) 0 }}\
{{ with .Annotations.runbook_url }}Runbook: {{ . }}{{ end }}{{ end }}"""
"""The runbook link comes from the first alert. After the link has changed, the alerts have none in common."""

UNDELIVERED: Alert = warning(
    name="AlertsUndelivered",
    expr=f'sum by (integration) (increase(alertmanager_notifications_failed_total{{job="{NAME}"}}[15m])) > 0',
    summary="Alertmanager could not send a message by {{ $labels.integration }}",
    description="The receiver is down or rejects the URL, or a NetworkPolicy blocks Alertmanager.",
)


@dataclass(frozen=True, kw_only=True)
class AlertmanagerArgs:
    namespace: str
    receivers: AlertReceivers
    replicas: int
    version: str
    """The Alertmanager version in the image, or "" for the one in its tag. The operator uses it to choose flags."""
    images: Images
    storage: Storage
    avoid_domain: pulumi.Input[str]
    release: pulumi.Input[str]
    runbooks: pulumi.Input[str]


class Alertmanager(pulumi.ComponentResource):
    """An Alertmanager without access to the Kubernetes API. It is ready when all of its pods respond."""

    def __init__(self, args: AlertmanagerArgs, opts: pulumi.ResourceOptions | None = None, name: str = NAME) -> None:
        super().__init__("eco2:monitoring:Alertmanager", name, None, opts)
        child = pulumi.ResourceOptions(parent=self)
        if isinstance(args.runbooks, str) and not args.runbooks.startswith(("http://", "https://")):
            pulumi.log.warn(
                f"Alerts link to {args.runbooks}, which their readers cannot open. Set eco2:alertRunbooks (or the "
                "Cluster's runbooks) to the URL of the runbooks."
            )
        metadata = metadata_of(NAME, args.namespace, NAME, NAME)
        pods = selector(NAME, NAME)
        files: dict[str, pulumi.Input[str]] = {
            "alertmanager.yaml": yaml.safe_dump(build_alertmanager_config(args.receivers))
        }
        files.update(args.receivers.validate_urls())
        needed = [
            secret(name, metadata, files, child),
            ServiceAccount(name, metadata=metadata, automount_service_account_token=False, opts=child),
        ]
        server = MonitoringObject(
            name,
            "Alertmanager",
            name=NAME,
            namespace=args.namespace,
            labels=labels(NAME, NAME),
            spec=_build_spec(args),
            condition="Available",
            opts=pulumi.ResourceOptions(parent=self, depends_on=needed),
        )
        Service(
            name,
            metadata=metadata_of(
                NAME, args.namespace, NAME, NAME, exceptions.annotations("Service", NAME, args.namespace)
            ),
            spec=ServiceSpecArgs(selector=pods, ports=[ServicePortArgs(name="web", port=PORT, target_port="web")]),
            opts=pulumi.ResourceOptions(parent=self, depends_on=[server]),
        )
        if args.replicas > 1:
            one_at_a_time(name, metadata, pods, child)
        declare_monitor(
            NAME, args.namespace, pods, [endpoint("web")], release=args.release, opts=child, resource_name=name
        )
        declare_rules(NAME, args.namespace, {NAME: [UNDELIVERED]}, args.runbooks, args.release, child, name)
        self.register_outputs({})


def build_alertmanager_config(receivers: AlertReceivers) -> dict[str, Any]:
    """Returns alertmanager.yaml, which refers to the receivers' URLs by file name."""
    receiver: dict[str, Any] = {"name": "people"}
    if receivers.webhook_url is not None:
        receiver["webhook_configs"] = [{"url_file": f"{FILES}/webhook_url", "send_resolved": True}]
    if receivers.slack_url is not None:
        # Slack's default link leads to the pod's own address, which no reader can open.
        message = {"title": SLACK_TITLE, "fallback": SLACK_TITLE, "title_link": "", "text": SLACK_TEXT}
        receiver["slack_configs"] = [{"api_url_file": f"{FILES}/slack_url", "send_resolved": True, **message}]
    route = {
        "receiver": receiver["name"],
        "group_by": ["alertname", "namespace", "severity"],
        "group_wait": "30s",
        "group_interval": "1m",
        "repeat_interval": "24h",
        "routes": [{"matchers": [f'severity="{Severity.CRITICAL}"'], "repeat_interval": "4h"}],
    }
    return {"route": route, "receivers": [receiver]}


def _build_spec(args: AlertmanagerArgs) -> dict[str, Any]:
    return {
        "image": args.images.alertmanager,
        "imagePullPolicy": args.images.pull_policy,
        "version": derive(choose_version, args.version, args.images.alertmanager, ASSUMED_ALERTMANAGER),
        "replicas": args.replicas,
        "configSecret": NAME,
        "podMetadata": {"labels": selector(NAME, NAME)},
        "serviceAccountName": NAME,
        "automountServiceAccountToken": False,
        "securityContext": pod_context(uid=APP_UID, fs_group=APP_UID),
        "priorityClassName": args.storage.priority_class or None,
        "affinity": build_anti_affinity(selector(NAME, NAME), args.replicas, args.avoid_domain),
        "resources": requirements(RESOURCES),
        # Silences survive a pod restart, and are deleted with the Alertmanager.
        "storage": {"volumeClaimTemplate": {"spec": volume_claim(args.storage, STORAGE)}},
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete", "whenScaled": "Delete"},
    }


def list_network_flows(namespace: str, receivers: AlertReceivers, replicas: int) -> Iterator[Flow]:
    pods = pods_of(namespace, NAME, NAME)
    yield Flow(pods_of(namespace, PROMETHEUS, PROMETHEUS), pods, (PORT,))
    if replicas > 1:
        yield Flow(pods, pods, (GOSSIP_PORT,), with_udp=True)
    for peer, ports in receivers.list_egress_destinations():
        yield Flow(pods, peer, ports)
