"""Checks that each image of a stack exists, supports the nodes' architectures, and is pinned to a digest."""

import json
import shlex
import threading
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache

import yaml

from eco2._base.errors import CliError
from eco2._base.parallel import run_in_parallel
from eco2._cli import manifests, program
from eco2._cli.findings import Finding, Severity, failed_finding, ok_finding, warning_finding
from eco2._cli.images import building
from eco2._cli.images.engines import engine_name
from eco2._cli.images.local import LocalCluster
from eco2._cli.images.registry import (
    LOCALHOST_DOMAIN,
    Denied,
    NotFound,
    Reference,
    RegistryError,
    RegistryImage,
    fetch_image_info,
    login_command,
)
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient, ClusterError
from eco2._project.stack_file import PROMETHEUS, qualify_setting_key
from infra.config.images import REQUIRED
from infra.library.engine.errors import SettingsError
from infra.library.kubernetes.manifests import KubernetesObject, Manifest, ManifestError
from infra.library.monitoring.operator import RELOADER_FLAG
from infra.library.settings.cluster import LIBRARY_SETTINGS

BROKER_IMAGE = "eco2:rabbitmqImage"

_RELOADER = "eco2:prometheusConfigReloaderImage"
_LIBRARY_IMAGES = sorted(key for key in LIBRARY_SETTINGS if key.endswith("Image") and key != "appImage")
_CLOUD_REGISTRIES = (".amazonaws.com", ".amazonaws.com.cn", ".azurecr.io", ".pkg.dev", "gcr.io")
"""Registries to which a cloud's nodes authenticate automatically."""
_PARALLEL_CHECKS = 16

_parsing = threading.Lock()


def required_image_keys(stack: Stack) -> list[str]:
    """Returns the full keys of the images that the stack runs. Raises ``SettingsError``."""
    # The next update may use a setting that the deployed resources do not.
    chosen = [key for key in _LIBRARY_IMAGES if stack.is_chosen(key) and stack.has_setting(key) and not stack.is_eco2]
    return list(dict.fromkeys([*_list_program_image_keys(stack), *map(qualify_setting_key, chosen)]))


def _list_program_image_keys(stack: Stack) -> list[str]:
    own_keys = [source.key for source in building.list_image_sources(stack)]
    if stack.is_eco2:
        # An edited program may add a ``Web`` with static files.
        keys = [*program.stack_images(stack), *_list_declared_images(stack, ["nginxImage"])]
        if not stack.has_setting(BROKER_IMAGE) and stack.get("imageDigests") != REQUIRED:
            # The program then chooses the image, and doctor checks the one that runs.
            keys = [key for key in keys if qualify_setting_key(key) != BROKER_IMAGE]
    else:
        operators = manifests.possible_manifest_keys(stack)
        keys = _list_declared_images(stack, _LIBRARY_IMAGES) + [key.replace("Manifest", "Image") for key in operators]
        keys += [_RELOADER] if PROMETHEUS in operators else []
    return [*own_keys, *map(qualify_setting_key, keys)]


def _list_declared_images(stack: Stack, keys: Sequence[str]) -> list[str]:
    declared = stack.declarations
    return [key for key in keys if stack.get(key) and (declared.error or declared.runs_image(stack.get(key)))]


def _find_unused_keys(stack: Stack, keys: Collection[str]) -> set[str]:
    """Returns the image settings that neither the program nor a deployed resource uses."""
    if stack.is_eco2 or not stack.is_deployed:
        return set()
    deployed = json.dumps([resource.get("inputs") for resource in stack.resources])
    return {key for key in keys if stack.get(key) not in deployed} - set(_list_program_image_keys(stack))


def list_running_images(stack: Stack, cluster: ClusterClient) -> set[str]:
    """Returns the images that nodes have pulled for pods, as the pods name them. Only a deployed stack has any."""
    images = set()
    with suppress(ClusterError):
        for pod in cluster.items("pods") if stack.is_deployed else ():
            spec = pod["spec"]
            status = pod["status"]
            states = (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ()))
            started = {state["name"] for state in states if state.get("imageID") and "waiting" not in state["state"]}
            containers = (*spec.get("initContainers", ()), *spec["containers"])
            images |= {container["image"] for container in containers if container.get("name") in started}
    return images


def check_images(
    stack: Stack, architectures: Collection[str], running: Collection[str], local: LocalCluster | None
) -> list[Finding]:
    """Returns one finding per image. Its settings only add a digest, or a placeholder for an unpushed image."""
    try:
        keys = required_image_keys(stack)
    except SettingsError:
        return [warning_finding("images", "The images cannot be checked until the stack's settings are valid.")]
    checks = [_ImageCheck(stack, key, frozenset(architectures), running, local) for key in keys]
    findings = run_in_parallel(_ImageCheck.check_image, checks, at_once=_PARALLEL_CHECKS)
    unused = _find_unused_keys(stack, keys)
    # A dropped warning keeps its settings, so setup still pins the digest.
    return [
        replace(finding, state=Severity.OK, text="The deployed stack does not use this image.", command="")
        if key in unused and finding.state is Severity.WARNING
        else finding
        for key, finding in zip(keys, findings, strict=True)
    ]


def check_one_image(stack: Stack, key: str, architectures: Collection[str], local: LocalCluster | None) -> Finding:
    return _ImageCheck(stack, key, frozenset(architectures), (), local).check_image()


def check_localhost(stack: Stack, running: Collection[str]) -> Iterator[Finding]:
    """Warns about registries such as localhost:5001, unless a node runs one of their images."""
    chosen = {stack.get(key) for key in stack.config if _is_image(key)}
    if hosts := sorted(_loopback_hosts(chosen) - _loopback_hosts(running)):
        yield warning_finding(
            "registry",
            f"On a node, {' and '.join(hosts)} is the node itself, not this machine. The nodes can pull from it only "
            "if their container runtime maps this name to your registry.",
        )


def _loopback_hosts(images: Collection[str]) -> set[str]:
    hosts = set()
    for image in images:
        with suppress(CliError):
            reference = Reference.parse(image)
            # Without a port, "localhost" marks an image that is in no registry. k3d maps NAME.localhost itself.
            is_exempt = reference.host == "localhost" or reference.hostname.endswith(LOCALHOST_DOMAIN)
            hosts |= {reference.host} if reference.is_local and not is_exempt else set()
    return hosts


def merge_warnings(stack: Stack, findings: Sequence[Finding]) -> list[Finding]:
    """Replaces several warnings about images with one, which states each cause once."""
    warnings = [finding for finding in findings if finding.state is Severity.WARNING and _is_image(finding.subject)]
    if len(warnings) < 2:
        return list(findings)
    subjects = defaultdict(list)
    for finding in warnings:
        subjects[finding.text].append(finding.subject)
    text = " ".join(f"{', '.join(names)}: {cause}" for cause, names in subjects.items())
    commands = dict.fromkeys(_setup_command(stack) if finding.settings else finding.command for finding in warnings)
    merged = warning_finding("images", text, command=" && ".join(filter(None, commands)))
    return [*(finding for finding in findings if finding not in warnings), merged]


def _is_image(key: str) -> bool:
    return key.endswith(("Image", ":image"))


def _setup_command(stack: Stack) -> str:
    return f"eco2 setup --stack {shlex.quote(stack.name)}"


@dataclass(frozen=True)
class _ImageCheck:
    """Warnings leave out the image's name where they can, so that those with the same cause can be merged."""

    stack: Stack
    key: str
    processors: frozenset[str]
    running: Collection[str]
    local: LocalCluster | None

    @property
    def _subject(self) -> str:
        return self.key.removeprefix("eco2:")

    @property
    def _setup_command(self) -> str:
        return _setup_command(self.stack)

    @property
    def _source(self) -> building.ImageSource | None:
        return next((source for source in building.list_image_sources(self.stack) if source.key == self.key), None)

    def check_image(self) -> Finding:
        if self.key in building.missing_image_keys(self.stack):
            return self._not_built_finding()
        if self.stack.is_secret(self.key):
            return warning_finding(self._subject, "The image's name is a secret, so it is not checked.")
        text = self.stack.get(self.key) or self._manifest_image()
        if not text and self.key == BROKER_IMAGE:
            return self._unverified_finding(text, "The stack names no image.", self._setup_command)
        if not text:
            return self._unverified_finding(
                text, "The image is unknown until its operator's manifest is pinned and readable."
            )
        try:
            return (
                self._check_loaded_image(text)
                if building.is_loaded(text)
                else self._check_registry_image(text, Reference.parse(text))
            )
        except CliError as error:
            return failed_finding(self._subject, str(error))

    def _not_built_finding(self) -> Finding:
        if building.awaits_registry(self.stack):
            registry = f"pulumi up --stack {shlex.quote(self.stack.name)} --target '**eco2:registry:Registry**'"
            text = "The image cannot be pushed until a targeted update has created the stack's ECR repository."
            placeholder = {} if self.stack.has_setting(self.key) else {self.key: building.UNBUILT}
            return failed_finding(self._subject, text, placeholder, f"{registry} && {self._setup_command}")
        registry_option = (
            " --registry HOST/PATH" if building.keys_needing_registry(self.stack, local=self.local) else ""
        )
        return failed_finding(
            self._subject, "The image has not been built yet.", command=self._setup_command + registry_option
        )

    def _check_loaded_image(self, text: str) -> Finding:
        if self.stack.get("imagePullPolicy") == "Always":
            message = f"{text} is in no registry, but imagePullPolicy is Always."
            return failed_finding(self._subject, message, {"imagePullPolicy": "IfNotPresent"})
        if not self.processors:
            return warning_finding(self._subject, "The image cannot be checked without the cluster's nodes.")
        if text not in self.running:
            if not self.local:
                message = f"{text} was built for a local cluster, and this cluster needs a registry."
                return failed_finding(self._subject, message, command=f"{self._setup_command} --registry HOST/PATH")
            try:
                if not self.local.has_image(text):
                    return failed_finding(
                        self._subject, f"{text} is missing in {self.local}.", command=self._setup_command
                    )
            except CliError as error:
                return warning_finding(self._subject, str(error))
        return self._outdated_warning(Reference.parse(text)) or ok_finding(
            self._subject, f"{text} is loaded into the nodes."
        )

    def _check_registry_image(self, text: str, reference: Reference) -> Finding:
        policy = self.stack.get("imagePullPolicy")
        if policy == "Never" and not self._lacks_required_digest(text):
            message = f"{text} must already be on the nodes, because imagePullPolicy is Never. This is not checked."
            return self._unverified_finding(text, message)
        try:
            image = fetch_image_info(reference)
        except NotFound as error:
            if policy == "IfNotPresent":
                return self._unverified_finding(text, f"Only nodes that already have the image can run it: {error}")
            rebuild = f"{self._setup_command} --rebuild" if self._source else ""
            return failed_finding(self._subject, f"{text} cannot be pulled: {error}", command=rebuild)
        except RegistryError as error:
            login = login_command(reference.host, engine_name()) if isinstance(error, Denied) else ""
            return self._unverified_finding(text, f"The image cannot be checked. {error}", login)
        return self._check_found_image(text, reference, image)

    def _check_found_image(self, text: str, reference: Reference, image: RegistryImage) -> Finding:
        if lacking := sorted(self.processors - image.processors):
            built_for = " and ".join(sorted(image.processors)) or "no Linux architecture"
            message = f"{text} is built for {built_for}, but some nodes are {' and '.join(lacking)}."
            return failed_finding(
                self._subject, message, command=f"{self._setup_command} --rebuild" if self._source else ""
            )
        if not reference.digest:
            restart = " Adding the digest restarts its pods on the next update." if self.stack.is_deployed else ""
            message = f"The image has no digest, so the content of its tag may change.{restart}"
            report = failed_finding if self._lacks_required_digest(text) else warning_finding
            return self._drop_warning_if_running(
                text, report(self._subject, message, {self.key: f"{text}@{image.digest}"})
            )
        if outdated := self._outdated_warning(reference):
            return outdated
        if image.is_private and not self.stack.is_deployed and not reference.host.endswith(_CLOUD_REGISTRIES):
            return warning_finding(
                self._subject,
                f"The image needs a login. Give the nodes credentials for {reference.host}, or push the image to a "
                "registry that they can read. A CeleryApp can also use Pod(pull_secrets=[...]).",
            )
        return ok_finding(self._subject, f"{text.partition('@')[0]} is in its registry, and is pinned to a digest.")

    def _drop_warning_if_running(self, text: str, finding: Finding) -> Finding:
        """Drops a warning about an image that a node runs. Its settings stay, so setup still pins the digest."""
        if finding.state is Severity.WARNING and text in self.running:
            suffix = " It is not pinned to a digest." if finding.settings else ""
            return replace(finding, state=Severity.OK, text=f"A node runs {text}.{suffix}", command="")
        return finding

    def _outdated_warning(self, reference: Reference) -> Finding | None:
        """Warns if the image no longer matches its source files or its operator's manifest."""
        if self._source and self._source.has_changed_since(reference.tag):
            message = f"The files in {self._source.context} have changed since the image was built."
            return warning_finding(self._subject, message, command=f"{self._setup_command} --rebuild")
        if newer := self._differing_manifest_image(reference):
            remove = f"pulumi config rm --stack {shlex.quote(self.stack.name)} {self.key}"
            message = f"The image has the tag {reference.tag}, but the operator's manifest names {newer}."
            return warning_finding(self._subject, message, command=f"{remove} && {self._setup_command}")
        return None

    def _differing_manifest_image(self, reference: Reference) -> str:
        """Returns the manifest's image if its tag differs. Changing a manifest does not update a pinned image."""
        text = self._manifest_image()
        with suppress(CliError):
            released = Reference.parse(text)
            if released.name == reference.name and reference.tag not in ("", released.tag):
                return text
        return ""

    def _unverified_finding(self, text: str, message: str, command: str = "") -> Finding:
        """Reports an image that cannot be checked. It usually only warns, because the nodes may still reach it."""
        if self._lacks_required_digest(text):
            return failed_finding(self._subject, f"{message} imageDigests requires its digest.", command=command)
        return self._drop_warning_if_running(text, warning_finding(self._subject, message, command=command))

    def _lacks_required_digest(self, text: str) -> bool:
        return "@" not in text and self.stack.get("imageDigests") == REQUIRED

    def _manifest_image(self) -> str:
        """Returns an operator's default image from its manifest, or "" for other keys or an unreadable manifest."""
        key = "prometheusOperatorManifest" if self.key == _RELOADER else self._subject.replace("Image", "Manifest")
        if not key.endswith("OperatorManifest"):
            return ""
        manifest = Manifest(key, self.stack.get(key), self.stack.get(f"{key}Sha256"), self.stack.folder)
        with suppress(ManifestError, OSError, yaml.YAMLError, LookupError, TypeError):
            with _parsing:
                container = _find_operator_container(manifest)
            flags = [
                argument.removeprefix(RELOADER_FLAG)
                for argument in container.get("args", [])
                if RELOADER_FLAG in argument
            ]
            return str(flags[0] if self.key == _RELOADER else container["image"])
        return ""


@cache
def _find_operator_container(manifest: Manifest) -> KubernetesObject:
    """Returns the operator's container. It is cached, because a large manifest is slow to parse and is read twice."""
    deployments = [obj for obj in manifest.objects() if obj["kind"] == "Deployment"]
    return dict(deployments[0]["spec"]["template"]["spec"]["containers"][0])
