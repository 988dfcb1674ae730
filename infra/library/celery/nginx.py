"""The nginx container of a web pod. It serves the folders in ``Web.static``, and passes other requests to the app."""

import re
from collections.abc import Mapping, Sequence
from pathlib import Path, PurePosixPath
from string import Template
from urllib.parse import quote

import pulumi
from pulumi_kubernetes.core import v1 as core

from ..engine.inputs import derive
from ..kubernetes.cluster import Images
from ..kubernetes.credentials import plain_env
from ..kubernetes.probes import Port, by_connection, by_http
from ..kubernetes.resources import Resources, requirements
from ..kubernetes.security import container_context
from .checks import NGINX_PORT, WRITABLE_VOLUME
from .folders import is_within
from .health_checks import NGINX_PATH, choose_for_gke, ingress_of
from .web import Web

PORT = Port(name="http", number=NGINX_PORT)
_FILES = "/srv/files"
"""The app's folders are mounted below this one, so that they hide nothing in nginx's image."""
_RESOURCES = Resources(cpu_request="10m", cpu_limit="1", memory_request="32Mi", memory_limit="256Mi")
_START = f"""\
printf %s "$NGINX_CONF" >/tmp/nginx.conf
if [ -e /proc/net/if_inet6 ]; then echo 'listen [::]:{NGINX_PORT};' >/tmp/nginx-ipv6.conf; fi
nginx -e stderr -c /tmp/nginx.conf &
trap 'kill -QUIT $!; wait $!; exit $?' TERM QUIT
wait $!
"""
"""The configuration is part of the pod, so an old pod never reads that of a new release. SIGQUIT lets running requests
finish, whichever stop signal the image declares.
"""
_STATIC_LOCATION = """\
location "{prefix}" {{
    alias "{folder}/";
    try_files $uri @app;
    if ($request_method !~ ^(GET|HEAD)$) {{ return 418; }}
    error_page 418 = @app;
    gzip on;
    add_header Cache-Control no-cache;
    add_header X-Content-Type-Options nosniff;
    add_header Content-Security-Policy $upload_policy;
}}"""
"""With no-cache, browsers revalidate their copy, so a release takes effect at once."""
_HEALTH_LOCATION = """\
location = {location} {{
    if ($http_x_forwarded_for) {{ return 404; }}
    proxy_pass "http://app{path}";
    proxy_set_header Host "{host}";
    proxy_set_header X-Forwarded-Proto https;
}}"""
"""Only a visitor's request has X-Forwarded-For. The proxy may hide ``health_path`` from visitors."""


class _Template(Template):
    delimiter = "%"


def build_container(
    web: Web, images: Images, app_mounts: Sequence[core.VolumeMountArgs], drain_seconds: int
) -> core.ContainerArgs:
    """Returns the container. It mounts, read-only, those of ``app_mounts`` that overlap a served folder."""
    tmp = core.VolumeMountArgs(name="tmp", mount_path="/tmp")
    mounts = [
        core.VolumeMountArgs(
            name=mount.name, mount_path=_path_in_nginx(mount.mount_path), sub_path=mount.sub_path, read_only=True
        )
        for mount in (tmp, *app_mounts)
        if any(_overlap(str(mount.mount_path), folder) for folder in web.static.values())
    ]
    uploads = [str(mount.mount_path) for mount in mounts if mount.name not in (tmp.name, WRITABLE_VOLUME)]
    health = derive(_build_health_location, web.host, web.health_path) if serves_health_path(web) else ""
    return core.ContainerArgs(
        name="nginx",
        image=images.nginx,
        image_pull_policy=images.pull_policy,
        command=["sh", "-c", _START],
        env=plain_env({"NGINX_CONF": derive(_build_configuration, web.static, web.port, uploads, health)}),
        ports=[core.ContainerPortArgs(name=PORT.name, container_port=PORT.number)],
        liveness_probe=by_connection(PORT.name, every=10, failures=6),
        readiness_probe=_build_readiness_probe(web),
        lifecycle=core.LifecycleArgs(
            pre_stop=core.LifecycleHandlerArgs(sleep=core.SleepActionArgs(seconds=drain_seconds))
        ),
        termination_message_policy="FallbackToLogsOnError",
        resources=requirements(_RESOURCES),
        security_context=container_context(),
        volume_mounts=[tmp, *mounts],
    )


def serves_health_path(web: Web) -> bool:
    return bool(web.static and web.health_path and ingress_of(web))


def _build_readiness_probe(web: Web) -> pulumi.Input[core.ProbeArgs]:
    usual = by_connection(PORT.name, every=2, failures=8)
    # GKE also copies the period, which must not be shorter than the timeout.
    for_gke = by_http(NGINX_PATH, PORT.name, every=5, failures=3)
    return choose_for_gke(web, for_gke, usual) if serves_health_path(web) else usual


def _build_health_location(host: str, path: str) -> str:
    """Encodes the characters that have a meaning in nginx's configuration."""
    return _HEALTH_LOCATION.format(location=NGINX_PATH, host=host, path=quote(path, safe="/?&=%:@,;+"))


def _build_configuration(static: Mapping[str, str], port: int, uploads: Sequence[str], health: str) -> str:
    locations = {"/": "location / { proxy_pass http://app; }"}
    for path, folder in static.items():
        # Without the final slash, /static../secret would leave the folder.
        prefix = f"{path.rstrip('/')}/"
        locations[prefix] = _STATIC_LOCATION.format(prefix=prefix, folder=_path_in_nginx(folder))
    if health:
        locations[NGINX_PATH] = health
    policies = (f'"~(?s)^{re.escape(folder)}/.*:[^:]*(html|xml)[^:]*$" sandbox;' for folder in uploads)
    return _Template(Path(__file__).with_suffix(".conf").read_text(encoding="utf-8")).substitute(
        port=NGINX_PORT, app_port=port, locations="\n".join(locations.values()), uploads="\n".join(policies)
    )


def _path_in_nginx(folder: object) -> str:
    return str(PurePosixPath(f"{_FILES}{folder}"))


def _overlap(first: str, second: str) -> bool:
    return is_within(first, [second]) or is_within(second, [first])
