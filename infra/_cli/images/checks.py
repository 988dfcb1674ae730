"""Checks the images of a stack: that each exists, runs on the nodes' processors, and is named by its digest."""

import shlex
import threading
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass
from functools import cache

import yaml

from lab.errors import LabError
from lab.parallel import for_each

from ...config.cluster import REQUIRED, Images
from ...library.checks import SettingsError
from ...library.kubernetes.manifests import KubernetesObject, Manifest, ManifestError
from ...library.monitoring.operator import RELOADER_FLAG
from .. import manifests, program
from ..findings import Finding, failed, full_key, ok, warning
from ..program_code import calls
from ..stack import Stack
from . import building
from .registry import Denied, Image, NotFound, Reference, RegistryError, login_command, look_up

_RELOADER = "eco2:prometheusConfigReloaderImage"
_OF_COMPONENTS = {
    **dict.fromkeys(("RabbitMQ", "Broker"), ("rabbitmqImage",)),
    **dict.fromkeys(("Redis", "RedisResults"), ("redisImage", "redisExporterImage")),
    "PostgreSQL": ("postgresClusterImage",),
    "Monitoring": ("prometheusImage", _RELOADER),
    "AlertReceivers": ("alertmanagerImage",),
}
"""Another program than Eco²'s cannot be asked what it runs. The components that its files call say it."""
_OF_CLOUDS = (".amazonaws.com", ".amazonaws.com.cn", ".azurecr.io", ".pkg.dev", "gcr.io")
"""Registries to which a cloud's nodes log in by themselves."""
_AT_ONCE = 16

_parsing = threading.Lock()


def needed(stack: Stack) -> list[str]:
    """The full keys of the images that the stack runs. Raises ``SettingsError``."""
    own = [source.key for source in building.own_sources(stack)]
    if stack.is_eco2:
        keys = list(program.images_run(stack))
    else:
        called = dict(calls(stack.folder))
        keys = [key for name, keys in _OF_COMPONENTS.items() if name in called for key in keys]
        keys += [key.replace("Manifest", "Image") for key in manifests.installs(stack)]
        settings = (key.name for _, key in Images.keys().values() if key.name.endswith("Image"))
        keys += [key for key in settings if stack.is_chosen(key) and stack.get(key)]
    return list(dict.fromkeys([*own, *map(full_key, keys)]))


def check_images(stack: Stack, processors: Collection[str]) -> list[Finding]:
    """One finding for each. Its settings only add a digest, or hold the place of an image that cannot be pushed yet."""
    try:
        keys = needed(stack)
    except SettingsError:
        return [warning("images", "They are checked once the program takes the stack's settings.")]
    return for_each(lambda key: _Check(stack, key, frozenset(processors)).finding(), keys, at_once=_AT_ONCE)


@dataclass(frozen=True)
class _Check:
    stack: Stack
    key: str
    processors: frozenset[str]

    @property
    def _subject(self) -> str:
        return self.key.removeprefix("eco2:")

    @property
    def _setup(self) -> str:
        return f"eco2 setup --stack {shlex.quote(self.stack.name)}"

    @property
    def _source(self) -> building.Source | None:
        return next((one for one in building.own_sources(self.stack) if one.key == self.key), None)

    def finding(self) -> Finding:
        if self.key in building.missing(self.stack):
            return self._unbuilt()
        if self.stack.is_secret(self.key):
            return warning(self._subject, "It is a secret, so it is not checked.")
        text = self.stack.get(self.key) or self._in_manifest()
        if not text:
            return self._unknown(text, "Its name is not known until its operator's manifest is pinned and can be read.")
        try:
            return self._of(text, Reference.parse(text))
        except LabError as error:
            return failed(self._subject, str(error))

    def _unbuilt(self) -> Finding:
        if building.awaits_registry(self.stack):
            registry = f"pulumi up --stack {shlex.quote(self.stack.name)} --target '**eco2:registry:Registry**'"
            text = "It cannot be pushed until the stack has made its repository in ECR, which an update does alone."
            place = {} if self.stack.has(self.key) else {self.key: building.UNBUILT}
            return failed(self._subject, text, place, f"{registry} && {self._setup}")
        where = " --registry HOST/PATH" if building.needs_registry(self.stack) else ""
        return failed(self._subject, "The image has not been built yet.", command=self._setup + where)

    def _of(self, text: str, reference: Reference) -> Finding:
        policy = self.stack.get("imagePullPolicy")
        if policy == "Never" and not self._lacks_required_digest(text):
            return ok(self._subject, f"{text} has to be on the nodes: imagePullPolicy is Never.")
        try:
            image = look_up(reference)
        except NotFound as error:
            if policy == "IfNotPresent":
                return self._unknown(text, f"{text} runs only on nodes that have it already: {error}")
            rebuild = f"{self._setup} --rebuild" if self._source else ""
            return failed(self._subject, f"{text} cannot be pulled: {error}", command=rebuild)
        except RegistryError as error:
            login = login_command(reference.host, building.engine_name()) if isinstance(error, Denied) else ""
            return self._unknown(text, f"{text} cannot be checked. {error}", login)
        return self._of_found(text, reference, image)

    def _of_found(self, text: str, reference: Reference, image: Image) -> Finding:
        if lacking := sorted(self.processors - image.processors):
            has = " and ".join(sorted(image.processors)) or "no processor with Linux"
            sentence = f"{text} is for {has}, and there are nodes with {' and '.join(lacking)}."
            return failed(self._subject, sentence, command=f"{self._setup} --rebuild" if self._source else "")
        if not reference.digest:
            restart = " With the digest, the next update restarts its pods." if self.stack.is_deployed else ""
            sentence = f"{text} has no digest, so its tag may get another content.{restart}"
            report = failed if self._lacks_required_digest(text) else warning
            return report(self._subject, sentence, {self.key: f"{text}@{image.digest}"})
        name = text.partition("@")[0]
        return self._doubt(name, reference, image) or ok(self._subject, f"{name} is in its registry, by its digest.")

    def _doubt(self, name: str, reference: Reference, image: Image) -> Finding | None:
        if self._source and self._source.has_changed_since(reference.tag):
            sentence = f"{name} was built from other files than those in {self._source.context}."
            return warning(self._subject, sentence, command=f"{self._setup} --rebuild")
        if newer := self._other_release(reference):
            remove = f"pulumi config rm --stack {shlex.quote(self.stack.name)} {self.key}"
            sentence = f"{name} is not of the operator's manifest, which names {newer}."
            return warning(self._subject, sentence, command=f"{remove} && {self._setup}")
        if image.is_private and not self.stack.is_deployed and not reference.host.endswith(_OF_CLOUDS):
            return warning(
                self._subject,
                f"{name} needs a login, and the stack gives its pods none. Make the repository public, unless the "
                f"nodes have a login of their own for {reference.host}.",
            )
        return None

    def _other_release(self, reference: Reference) -> str:
        """A pinned image stays when its manifest is changed."""
        text = self._in_manifest()
        with suppress(LabError):
            released = Reference.parse(text)
            if released.name == reference.name and reference.tag not in ("", released.tag):
                return text
        return ""

    def _unknown(self, text: str, sentence: str, command: str = "") -> Finding:
        """The nodes may reach what this machine does not."""
        if self._lacks_required_digest(text):
            return failed(self._subject, f"{sentence} imageDigests requires its digest.", command=command)
        return warning(self._subject, sentence, command=command)

    def _lacks_required_digest(self, text: str) -> bool:
        return "@" not in text and self.stack.get("imageDigests") == REQUIRED

    def _in_manifest(self) -> str:
        """The image that an operator runs unless the stack names one; "" for other keys, or without the manifest."""
        key = "prometheusOperatorManifest" if self.key == _RELOADER else self._subject.replace("Image", "Manifest")
        if not key.endswith("OperatorManifest"):
            return ""
        manifest = Manifest(key, self.stack.get(key), self.stack.get(f"{key}Sha256"), self.stack.folder)
        with suppress(ManifestError, OSError, yaml.YAMLError, LookupError, TypeError):
            with _parsing:
                container = _container(manifest)
            flags = [one.removeprefix(RELOADER_FLAG) for one in container.get("args", []) if RELOADER_FLAG in one]
            return str(flags[0] if self.key == _RELOADER else container["image"])
        return ""


@cache
def _container(manifest: Manifest) -> KubernetesObject:
    """The operator's. The largest manifest takes a second to parse, and two images are named in it."""
    deployments = [one for one in manifest.objects() if one["kind"] == "Deployment"]
    return dict(deployments[0]["spec"]["template"]["spec"]["containers"][0])
