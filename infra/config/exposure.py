"""Refuses load balancers that expose users' data, and updates that would remove a load balancer by accident."""

from collections.abc import Iterable, Mapping
from typing import Any

import grpc

from ..library.engine.errors import SettingsError
from ..library.engine.program import has_engine
from ..library.engine.state import create_state_reader, decode_outputs
from .gateway import GatewaySettings
from .network import LOAD_BALANCER
from .services import ApiSettings

SERVICE_RESOURCE = "kubernetes:core/v1:Service"

_GUIDE = "See docs/how-to/production.md#open-the-api."
_KEEP_OR_REMOVE = (
    "To keep the load balancer, set apiServiceType to LoadBalancer. To remove it and lose its address, set "
    f"apiServiceType to ClusterIP. {_GUIDE}"
)


def check_exposure(api: ApiSettings, gateway: GatewaySettings | None, *, is_internal: bool) -> None:
    """Raises ``SettingsError`` for a load balancer that lacks authentication or TLS.

    Only an internal load balancer counts as out of the internet's reach. Source ranges do not, even private ones: some
    load balancers ignore them, and the pods then see only the addresses of the nodes.
    """
    if api.service_type != LOAD_BALANCER:
        return
    if gateway is None:
        raise SettingsError(
            "apiServiceType LoadBalancer would bypass the gateway in gatewayNamespace. Set apiServiceType to ClusterIP."
        )
    is_anonymous = not gateway.issuer and not api.allows_anonymous
    if is_internal:
        if is_anonymous and not api.client_cidrs:
            raise SettingsError(
                "Everybody in the internal load balancer's network could act as any user. Set authIssuer to require "
                f"tokens, or list the clients that you trust in clientCidrs. {_GUIDE}"
            )
        return
    problems = []
    if is_anonymous:
        problems.append(
            "Anybody could act as any user: set authIssuer to require tokens, or accept this with apiAllowAnonymous."
        )
    if not (gateway.tls_secret or api.certificate_arn or api.allows_plain_http):
        problems.append(
            "Tokens and photos would travel over plain HTTP: set apiCertificateArn (on AWS) or gatewayTlsSecret, or "
            "accept this with apiAllowPlainHttp if TLS ends at a CDN."
        )
    if problems:
        raise SettingsError(
            f"apiServiceType is LoadBalancer, and the internet may reach it. {' '.join(problems)} For a private API, "
            f"set apiServiceType to ClusterIP. {_GUIDE}"
        )


def check_load_balancer_is_kept(service_type: str, services: Iterable[Mapping[str, Any]]) -> None:
    """Raises ``SettingsError`` if the API would lose its load balancer only because no type is set.

    ``service_type`` is the setting apiServiceType, and ``services`` are the deployed Services.
    """
    if not service_type and any(map(_is_load_balancer_of_api, services)):
        raise SettingsError(
            f"The API is deployed with a load balancer, but the stack does not set apiServiceType. {_KEEP_OR_REMOVE}"
        )


def _is_load_balancer_of_api(service: Mapping[str, Any]) -> bool:
    metadata = service.get("metadata", {})
    is_api = (metadata.get("namespace"), metadata.get("name")) == ("scan", "scan-api")
    return is_api and service.get("spec", {}).get("type") == LOAD_BALANCER


def check_deployed_load_balancer(api: ApiSettings) -> None:
    """Applies ``check_load_balancer_is_kept`` to the running program's stack.

    Call it before declaring any resource. The NetworkPolicies would lock out the clients before the Service changes.
    """
    if api.service_type or not has_engine():
        return
    try:
        state = create_state_reader()()
    except grpc.RpcError as error:
        raise SettingsError(
            "The stack does not set apiServiceType, and its state cannot be read to see whether the API has a load "
            f"balancer ({error.details()}). {_KEEP_OR_REMOVE}"
        ) from None
    services = (decode_outputs(resource) for resource in state.values() if resource["type"] == SERVICE_RESOURCE)
    check_load_balancer_is_kept(api.service_type, services)
