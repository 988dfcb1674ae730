"""The Service that clients call: its port and its load balancer's configuration.

On AWS, either the AWS Load Balancer Controller or the cloud provider's own controller reads the annotations. Each
ignores those of the other.
"""

from ipaddress import ip_network

from ..application import ANSWER_SECONDS, BODY_SECONDS, IDLE_SECONDS
from ..config.network import CLUSTER_IP, LOAD_BALANCER
from ..config.services import AWS_CONTROLLER, ApiSettings
from ..library.kubernetes.flows import ANYWHERE
from ..library.kubernetes.load_balancers import AWS_ANNOTATION, AWS_INTERNAL, prefix_for_aws
from ..library.kubernetes.probes import Port
from ..library.kubernetes.workload import Exposure
from ..library.settings.addresses import cidrs

NAME = "scan-api"
HTTP_PORT = 80
HTTPS_PORT = 443
DRAIN_SECONDS = BODY_SECONDS + ANSWER_SECONDS
"""The longest that a request can take. Clients resume event streams."""
BALANCER_IDLE_SECONDS = IDLE_SECONDS + 15
"""Longer than the gateway's, so that the gateway closes idle connections. A Network Load Balancer waits 350 s."""
IP_TARGET_DRAIN_SECONDS = 180
"""How long a gateway pod serves after its deletion. A Network Load Balancer is reported to send new connections to a
deregistered address for about two minutes, whatever the deregistration delay."""
IP_TARGET_START_MINUTES = 5
"""How long an update waits for each new gateway pod to register with the load balancer."""


def build_service_exposure(
    api: ApiSettings, target: Port, *, on_aws: bool, pods_end_tls: bool, high_availability: bool
) -> Exposure:
    """With TLS, only port 443 is open: on port 80, a client would send its token before it could be redirected."""
    port = HTTPS_PORT if pods_end_tls or api.certificate_arn else HTTP_PORT
    if api.service_type != LOAD_BALANCER:
        return Exposure(port=port, target=target, type=CLUSTER_IP, annotations=api.annotations)
    aws_annotations = (
        (_connection_annotations() if on_aws else {})
        | _scheme_annotations(api)
        | _tls_annotations(api, pods_end_tls=pods_end_tls)
    )
    if on_aws and high_availability:
        aws_annotations |= _health_check_annotations()
    if api.has_ip_targets:
        # The checks connect to the clients' port, so the NetworkPolicy need not open the one that serves /drain.
        aws_annotations |= _health_check_annotations() | {"nlb-target-type": "ip"}
    return Exposure(
        port=port,
        target=target,
        type=api.service_type,
        annotations=prefix_for_aws(aws_annotations) | api.annotations,
        source_ranges=_source_ranges(api, on_aws=on_aws),
        load_balancer_class=api.load_balancer_class,
        # Otherwise healthy nodes forward connections to a dead node's pod until Kubernetes marks it unready.
        external_traffic_policy="Local" if high_availability else "",
    )


def _health_check_annotations() -> dict[str, str]:
    """Returns AWS's fastest health checks, so a node is removed before its gateway pod finishes draining."""
    checks = {"interval": "5", "timeout": "2", "unhealthy-threshold": "2", "healthy-threshold": "2"}
    return {f"healthcheck-{name}": value for name, value in checks.items()}


def _connection_annotations() -> dict[str, str]:
    """Returns connection annotations. Both controllers apply them in place, so the address stays the same."""
    return {
        "cross-zone-load-balancing-enabled": "true",
        "connection-draining-enabled": "true",
        "connection-draining-timeout": str(DRAIN_SECONDS),
        "connection-idle-timeout": str(BALANCER_IDLE_SECONDS),
        "target-group-attributes": f"deregistration_delay.timeout_seconds={DRAIN_SECONDS}",
    }


def _scheme_annotations(api: ApiSettings) -> dict[str, str]:
    """Sets a scheme only on request, because a change makes the AWS Load Balancer Controller replace the balancer."""
    if api.scheme == "internal":
        return AWS_INTERNAL
    return {"scheme": api.scheme} if api.scheme else {}


def _tls_annotations(api: ApiSettings, *, pods_end_tls: bool) -> dict[str, str]:
    if not api.certificate_arn:
        return {}
    # Both policies refuse versions below TLS 1.2. A Classic Load Balancer knows only the second one.
    policy = "TLS13-1-2-2021-06" if api.load_balancer_class == AWS_CONTROLLER else "TLS-1-2-2017-01"
    return {
        "ssl-cert": api.certificate_arn,
        "ssl-negotiation-policy": f"ELBSecurityPolicy-{policy}",
        "backend-protocol": "ssl" if pods_end_tls else "tcp",
    }


def _source_ranges(api: ApiSettings, *, on_aws: bool) -> tuple[str, ...]:
    """Returns the source ranges; empty means any address. AWS rejects IPv6 ranges on an IPv4-only load balancer."""
    ranges = cidrs("clientCidrs", api.client_cidrs or ANYWHERE)
    if ANYWHERE in ranges:
        return ()
    if on_aws and api.annotations.get(f"{AWS_ANNOTATION}ip-address-type") != "dualstack":
        return tuple(cidr for cidr in ranges if ip_network(cidr).version == 4) or ranges
    return ranges
