"""The annotations and rules that keep a route from serving plain HTTP."""

from collections.abc import Collection

_TRAEFIK = "traefik.ingress.kubernetes.io/router."
ALB = "alb.ingress.kubernetes.io/"
_CHALLENGE_IN_PLACE = "acme.cert-manager.io/http01-edit-in-place"
"""With this annotation, cert-manager answers HTTP-01 challenges through the app's Ingress instead of a separate one."""
_NEED_HTTP_ON_GKE = (
    # Each Ingress has its own address on GKE, so challenges always arrive through the app's Ingress.
    _CHALLENGE_IN_PLACE,
    "cert-manager.io/cluster-issuer",
    "cert-manager.io/issuer",
    "kubernetes.io/tls-acme",
    # A load balancer without any frontend cannot get its first managed certificate.
    "networking.gke.io/managed-certificates",
    # A FrontendConfig may redirect to HTTPS.
    "networking.gke.io/v1beta1.FrontendConfig",
)

REDIRECT_RULE = {
    "matches": [{"headers": [{"name": "X-Forwarded-Proto", "value": scheme}]} for scheme in ("http", "ws")],
    "filters": [{"type": "RequestRedirect", "requestRedirect": {"scheme": "https", "statusCode": 301}}],
}
"""The rule for an HTTPRoute that attaches to all listeners. The Gateway API cannot match a scheme, and an HTTPS
listener need not have the port 443. Traefik and Envoy set this header before they choose a rule."""


def default_annotations(given: Collection[str]) -> dict[str, str]:
    """Returns the annotations that make ingress controllers refuse plain HTTP, unless the ``given`` keys need it.

    A class's name does not identify its controller, and each controller ignores the annotations of the others.
    ingress-nginx redirects by default. Traefik answers 404, and an ALB does not route the request.
    """
    annotations = {
        # ssl-redirect is not a default, because it also affects all other Ingresses of a shared load balancer.
        f"{ALB}listen-ports": '[{"HTTP":80},{"HTTPS":443}]' if f"{ALB}ssl-redirect" in given else '[{"HTTPS":443}]',
    }
    if not any(key in given for key in (f"{_TRAEFIK}entrypoints", _CHALLENGE_IN_PLACE)):
        annotations[f"{_TRAEFIK}tls"] = "true"
    if not any(key in given for key in _NEED_HTTP_ON_GKE):
        annotations["kubernetes.io/ingress.allow-http"] = "false"
    return annotations
