"""Detects an installed Pulumi, which the lab prefers to its own build if it has the Kubernetes plugin."""

import os
import pwd
import shutil
from functools import cache
from importlib.metadata import version
from pathlib import Path

from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.processes import CommandError, run
from eco2._routing.versions import format_version, parse_version
from infra.library.engine.versions import OLDEST_PULUMI, RECOMMENDED_PULUMI

LANGUAGE_HOST = "pulumi-language-python"
WRAPPER_FOLDER = "pulumi-wrapper"
"""The folder of the script `pulumi` that `eco2 lab env` puts on PATH."""
WANTED = f"Pulumi {format_version(RECOMMENDED_PULUMI)} or later"
DOWNLOAD_PAGE = "https://www.pulumi.com/docs/install/"

_WITHOUT_CLOUD = {"PULUMI_SKIP_UPDATE_CHECK": "true", "PULUMI_DISABLE_REGISTRY_RESOLVE": "true"}
"""Without these, Pulumi contacts its cloud to check for updates and to locate plugins."""


def has_official_pulumi() -> bool:
    """Return whether a recent Pulumi is installed with its Kubernetes plugin."""
    return _has_kubernetes_plugin() and _is_installed()


def install_kubernetes_plugin() -> None:
    """Let a freshly installed Pulumi download the plugin, as its first update would. Raises ``CliError``."""
    if _has_kubernetes_plugin() or not _is_installed():
        return
    wanted = version("pulumi-kubernetes")
    say(f"downloading Pulumi's Kubernetes plugin {wanted}, one time ...")
    try:
        run(["pulumi", "plugin", "install", "resource", "kubernetes", wanted], environment=_WITHOUT_CLOUD)
    except CommandError as error:
        raise CliError(
            f"{error}\nPulumi's Kubernetes plugin could not be downloaded. To install it offline, run "
            f"`pulumi plugin install resource kubernetes {wanted} --file FILE`"
        ) from None


def _is_installed() -> bool:
    folders = (folder for folder in os.get_exec_path() if Path(folder).name != WRAPPER_FOLDER)
    engine = shutil.which("pulumi", path=os.pathsep.join(folders))
    return engine is not None and not _is_lab_engine(Path(engine)) and _is_recent(engine)


def _is_lab_engine(engine: Path) -> bool:
    """Recognize a lab's own engine by its link to the lab's language host. It is on PATH after `eco2 lab env`."""
    return engine.with_name(LANGUAGE_HOST).resolve().parent.match("lab/pulumi/bin")


@cache
def _is_recent(engine: str) -> bool:
    """Return whether the engine is recent enough. If it is not, print the reason once."""
    try:
        found = parse_version(run([engine, "version"], environment=_WITHOUT_CLOUD), parts=3)
    except (CommandError, OSError):
        found = ()
    if found >= OLDEST_PULUMI:
        return True
    problem = f"is version {format_version(found)}" if found else "does not report its version"
    say(f"{engine} {problem}, so it is not used. Eco² supports {WANTED}")
    return False


def _has_kubernetes_plugin() -> bool:
    """Return whether the plugin is installed. Links to the lab's own plugin do not count."""
    home = Path(os.environ.get("PULUMI_HOME") or _get_user_home() / ".pulumi")
    plugins = (home / "plugins").glob("resource-kubernetes-v*/pulumi-resource-kubernetes")
    return any(not plugin.is_symlink() for plugin in plugins)


def _get_user_home() -> Path:
    """Return the account's home folder, as Pulumi does. HOME may differ, for example in GitHub's job containers."""
    try:
        return Path(pwd.getpwuid(os.getuid()).pw_dir)
    except KeyError:
        return Path.home()
