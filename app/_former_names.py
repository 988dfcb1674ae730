"""Keeps the released module names of ``app``, ``infra`` and ``lab`` working, for imports and for ``python -m``.

This module is in ``app`` because the images contain only that folder. ``infra`` and ``lab`` load it by path, because
``app`` may be the name of a user's own package.
"""

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import CodeType, ModuleType


def _find_moved_modules(old: str, new: str, modules: str) -> dict[str, str]:
    """Returns the rows of modules that have moved from one package to another under the same name."""
    return {f"{old}.{module}".lstrip("."): f"{new}.{module}" for module in modules.split()}


MOVED = {
    "app": {
        **_find_moved_modules("", "messaging", "amqp_io broker confirms fanout messages publishing"),
        **_find_moved_modules("", "runtime", "health logs startup"),
        **_find_moved_modules("api", "photos", "avif pictures"),
        **_find_moved_modules("api.photos", "photos", "avif jpeg metadata pictures"),
        **_find_moved_modules("character", "db", "database migrate tables"),
        **_find_moved_modules("character.migrations", "db.migrations", "env"),
        **_find_moved_modules(
            "character.migrations.versions", "db.migrations.versions", "m0001_tables m0002_events m0003_erasures"
        ),
        **_find_moved_modules("character.migrations.versions", "db.migrations.versions", "m0004_outbox_progress"),
        **_find_moved_modules("savers", "events", "batch saving"),
        **dict.fromkeys(("api.photos", "character.migrations", "character.migrations.versions"), ""),
        "api.metadata": "photos.jpeg photos.metadata",
        "celery_app": "messaging.configuration celery",
        "model": "model_client.chat",
        "model_complaint": "model_client.complaint",
        "model_content": "model_client.content",
        "model_errors": "model_client.errors",
        "model_http": "model_client.transport",
    },
    "infra": {
        **_find_moved_modules(
            "", "library.kubernetes", "credentials disruption exceptions labels operators placement probes"
        ),
        **_find_moved_modules("", "library.kubernetes", "security"),
        **_find_moved_modules("", "library.stores", "redis store"),
        **_find_moved_modules("", "services", "app_job authz character gateway outputs platform rewards scan webhooks"),
        **_find_moved_modules("", "services.aws", "ebs elasticache iam nodes private_access rds registry"),
        **_find_moved_modules("monitoring", "library.monitoring", "objects operator prometheus rules"),
        **_find_moved_modules(
            "monitoring.dashboards", "services.monitoring.dashboards", "broker dead_letters pipeline"
        ),
        "app_pod": "services.app_service",
        "app_service": "library.kubernetes.workload services.app_service",
        "autoscaling": "library.kubernetes.autoscaling services.autoscaling",
        "aws": "services.aws.cloud",
        "aws_settings": "config.aws",
        "broker_trust": "library.rabbitmq.trust",
        "checks": "library.kubernetes.resources library.checks config.checks",
        "config.pin": "eco2._cli.pin",
        "config_keys": "library.checks config.keys",
        "flows": "library.kubernetes.flows library.rabbitmq.flows services.flows",
        "gateway_settings": "config.gateway",
        "kafka": "services.kafka.events",
        "kafka_clients": "services.kafka.clients",
        "kafka_connect": "services.kafka.connect",
        "kafka_settings": "config.kafka",
        "manifests": "library.kubernetes.manifests eco2._cli.pin",
        "monitoring": "",
        "monitoring.alerts": "library.monitoring.brokers services.monitoring.alerts",
        "monitoring.burn_rate": "services.monitoring.burn_rate",
        "monitoring.dashboards": "",
        "monitoring.dashboards.configmaps": "library.monitoring.dashboards services.monitoring.dashboards.configmaps",
        "monitoring.dashboards.panels": "library.monitoring.panels",
        "monitoring.queries": "library.monitoring.queries services.monitoring.queries",
        "monitoring.targets": "library.monitoring.targets services.monitoring.targets",
        "monitoring_settings": "config.monitoring",
        "namespaces": "library.kubernetes.namespaces services.namespaces",
        "network": "library.kubernetes.network services.network",
        "network_settings": "library.kubernetes.flows config.network",
        "postgres": "services.postgres.server",
        "postgres_config": "services.postgres.postgres_config",
        "rabbitmq": "services.broker library.rabbitmq.cluster",
        "rabbitmq_objects": "library.rabbitmq.objects",
        "resources": "library.kubernetes.resources config.resources",
        "restore": "eco2._cli.restore",
        "service_settings": "config.services",
        "services.restore": "eco2._cli.restore",
        "settings": "config.cluster config.settings",
        "settings_page": "config.page",
        "strimzi": "services.kafka.strimzi",
        "topology": "library.rabbitmq.topology services.topology",
        "users": "library.rabbitmq.users services.topology",
    },
    "lab": {
        **_find_moved_modules("", "builder", "archives building conda debian dockerfiles images manifests"),
        **_find_moved_modules("", "builder", "python_environments sbom tools"),
        **_find_moved_modules("", "deploy", "stack stack_file"),
        **_find_moved_modules("", "eco2._engine", "official_pulumi workspace"),
        **_find_moved_modules("deploy", "eco2._engine", "official_pulumi workspace"),
        **dict.fromkeys(("cache", "builder.cache"), "eco2._base.cache"),
        **_find_moved_modules(
            "", "kubernetes", "addons cgroups cluster control_plane image_store kubectl network node node_agents"
        ),
        **_find_moved_modules("", "kubernetes", "node_faults node_init nodes pki probes process"),
        **_find_moved_modules("deploy", "eco2._project", "program_code project"),
        **_find_moved_modules("own_cluster", "eco2._cli", "checks findings manifests program stack"),
        **_find_moved_modules("own_cluster", "eco2._cli.setup", "asking options plan policy_file questions"),
        **_find_moved_modules(
            "own_cluster.doctor", "eco2._cli.doctor", "brokers command deployed pods port_forward remedies"
        ),
        **_find_moved_modules("own_cluster.doctor", "eco2._cli.doctor", "snapshot trial"),
        **_find_moved_modules("own_cluster.images", "eco2._cli.images", "building checks logins registry"),
        "own_cluster.images.sources": "eco2._project.build_context",
        "own_cluster.kubectl": "eco2._engine.kubectl",
        "own_cluster.subprocesses": "eco2._base.subprocesses",
        **_find_moved_modules(
            "own_cluster.subjects", "eco2._cli.subjects", "eks network nodes operators settings tools"
        ),
        **dict.fromkeys(("own_cluster", "own_cluster.doctor", "own_cluster.images", "own_cluster.subjects"), ""),
        **_find_moved_modules("", "eco2._base", "console errors parallel"),
        **_find_moved_modules("accuracy", "eco2._cli.accuracy", "command labels"),
        **_find_moved_modules(
            "containers", "eco2._cli.containers", "application broker compose engine env_file issuer oci_runtime"
        ),
        **_find_moved_modules("containers", "eco2._cli.containers", "podman project readiness variables watch weights"),
        **_find_moved_modules("render", "eco2._cli.render", "applying command directory objects plan secrets waves"),
        **dict.fromkeys(("accuracy", "containers", "render"), ""),
        **dict.fromkeys(("preview", "deploy.preview"), "eco2._cli.preview.planning"),
        "__main__": "eco2._cli.main",
        "commands": "eco2._base.processes",
        "deploy.unpinned": "eco2._cli.preview.unpinned",
        "layout": "eco2._base.paths",
        "accuracy.client": "eco2._cli.scan.client",
        "own_cluster.setup": "eco2._cli.setup.command",
        "project": "eco2._project.project",
        "pulumi.policy_pack": "pulumi.plugin",
    },
}
"""Maps each former module to a space-separated list of the modules that now define its names.

If two of them define the same name, the later one wins. ``python -m`` runs the last one. A former package has an empty
list. Names that start with ``eco2.`` are absolute.
"""


class _FormerNameFinder:
    """Finds and loads the former modules of one package."""

    def __init__(self, package: ModuleType) -> None:
        self._package = package

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        parts = self._find_replacement_modules(name)
        return None if parts is None else ModuleSpec(name, self, is_package=not parts)  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        parts = [import_module(part) for part in self._find_replacement_modules(module.__name__) or ()]
        if len(parts) == 1:
            sys.modules[module.__name__] = parts[0]
        for part in parts:
            vars(module).update({name: value for name, value in vars(part).items() if not name.startswith("__")})

    def get_code(self, name: str) -> CodeType:
        last = (self._find_replacement_modules(name) or [])[-1]
        return compile(f"import runpy; runpy.run_module({last!r}, None, '__main__', alter_sys=True)", name, "exec")

    def _find_replacement_modules(self, name: str) -> list[str] | None:
        """Returns the modules that replace ``name``, or None if it is not a former name.

        The package may be imported under an alias, with or without ``eco2.`` (eco2/_top_level.py).
        """
        package_name = self._package.__name__
        short = package_name.removeprefix("eco2.")
        for prefix in (short, f"eco2.{short}"):
            if name.startswith(f"{prefix}.") and sys.modules.get(prefix) is self._package:
                below = name.removeprefix(f"{prefix}.")
                if below in MOVED[short]:
                    return [
                        part if part.startswith("eco2.") else f"{package_name}.{part}"
                        for part in MOVED[short][below].split()
                    ]
                if prefix != package_name and find_spec(f"{package_name}.{below}"):
                    return [f"{package_name}.{below}"]
        return None


def install(package: str) -> None:
    """Installs the finder ahead of all others. Otherwise, Python would import the folder ``lab/tools`` as a package."""
    sys.meta_path.insert(0, _FormerNameFinder(sys.modules[package]))
