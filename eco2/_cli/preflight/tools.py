"""Checks the local tools, the kube context, and the user's permissions in the cluster."""

import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

from eco2._base.paths import Checkout
from eco2._base.subprocesses import ProgramError, call_program
from eco2._cli.findings import Finding, failed_finding, ok_finding, warning_finding
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient, ClusterError, MissingContext
from eco2._project import requirements
from eco2._project.stack_file import read_stack_file
from eco2._routing.versions import format_version, parse_version
from infra.library.engine.versions import OLDEST_PULUMI, RECOMMENDED_PULUMI, describe_old_pulumi

CONTEXT = "context"

_CREATED = ("namespaces", "customresourcedefinitions", "clusterroles", "clusterrolebindings", "priorityclasses")


def check_python(stack: Stack) -> Finding:
    """Pulumi runs the program with the project's virtualenv, or else with the Python on PATH."""
    if problem := requirements.version_mismatch_warning(Checkout.locate_current(), stack.folder):
        return warning_finding("python", problem)
    if virtualenv := requirements.find_outdated_environment(stack.folder):
        return warning_finding("python", f"{virtualenv} lacks the project's version of Eco². Run `pulumi install`.")
    runtime = read_stack_file(stack.folder / "Pulumi.yaml").get("runtime")
    options = (runtime.get("options") if isinstance(runtime, dict) else None) or {}
    if (declared_virtualenv := options.get("virtualenv")) and not (stack.folder / declared_virtualenv).is_dir():
        return warning_finding(
            "python", f"Pulumi.yaml names the virtualenv {declared_virtualenv}, which is missing. Run `pulumi install`."
        )
    on_path = shutil.which("python" if sys.platform == "win32" else "python3")
    if not options and (on_path is None or Path(on_path).parent != Path(sys.executable).parent):
        text = f"Pulumi would run {on_path or 'no Python'}. Run `eco2 init --update`, or activate {sys.prefix}."
        return warning_finding("python", text)
    return ok_finding("python", f"Python is {format_version(sys.version_info[:3])}.")


def check_program(stack: Stack) -> Iterator[Finding]:
    """Only warns unless the program's syntax is invalid, because the placeholders may have caused the error."""
    program = stack.declarations
    if program.is_invalid:
        yield failed_finding("program", program.error)
    elif program.error:
        consequence = "Some checks are skipped, and all of the library's manifests and images are treated as used."
        yield warning_finding("program", " ".join([consequence, *program.error.splitlines()]))


def check_pulumi() -> Finding:
    try:
        version = call_program("pulumi", "version", environment={"PULUMI_SKIP_UPDATE_CHECK": "true"}).strip()
    except ProgramError as error:
        return failed_finding("pulumi", str(error))
    if not parse_version(version):
        text = f"Eco² cannot tell Pulumi's version from {version!r}. Use {format_version(RECOMMENDED_PULUMI)} or later."
        return warning_finding("pulumi", text)
    if parse_version(version) < OLDEST_PULUMI:
        return failed_finding("pulumi", f"Pulumi is {version}. Install {format_version(RECOMMENDED_PULUMI)} or later.")
    if parse_version(version) < RECOMMENDED_PULUMI:
        return warning_finding("pulumi", f"Pulumi is {version}. {describe_old_pulumi()}")
    return ok_finding("pulumi", f"Pulumi is {version}.")


def read_server_version(cluster: ClusterClient) -> str:
    return str((cluster.read("version") or {}).get("serverVersion", {}).get("gitVersion", ""))


def check_context(cluster: ClusterClient) -> Finding:
    """Fails if the context is unreachable."""
    contexts = "kubectl config get-contexts"
    try:
        read_server_version(cluster)
        context = cluster.get_context_name()
    except MissingContext as error:
        return failed_finding(CONTEXT, str(error))
    except ClusterError as error:
        return failed_finding(CONTEXT, f"The cluster is unreachable. {error}", command=contexts)
    return ok_finding(CONTEXT, f"{context} is reachable.")


def check_rights(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    if refused := [resource for resource in _CREATED if not cluster.has_permission("create", resource)]:
        text = f"You may not create {', '.join(refused)}. `pulumi up` needs the role cluster-admin."
        yield (warning_finding if stack.is_deployed or not stack.is_eco2 else failed_finding)("rights", text)
    else:
        yield ok_finding("rights", "You may create namespaces, CRDs, cluster roles and priority classes.")
