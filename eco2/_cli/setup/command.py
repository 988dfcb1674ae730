"""Runs `eco2 setup`, which adapts a stack's settings to the cluster so that `pulumi up` works."""

import shlex
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from eco2._base.console import replace_control_characters, say, say_to_stderr
from eco2._base.errors import CliError
from eco2._cli.asking import Prompter
from eco2._cli.findings import Finding, Severity
from eco2._cli.images import building
from eco2._cli.images.building import ImageBuild, LocalBuild
from eco2._cli.images.local import detect_local_cluster
from eco2._cli.images.replaced import find_images_released_elsewhere
from eco2._cli.passphrase import ask_passphrase_once
from eco2._cli.preflight import checks
from eco2._cli.preflight.images import merge_warnings
from eco2._cli.preflight.tools import check_context
from eco2._cli.setup.access import describe_private_api, plan_access
from eco2._cli.setup.broker import plan_broker_image
from eco2._cli.setup.context import plan_context
from eco2._cli.setup.encryption import plan_encryption
from eco2._cli.setup.options import ARCHITECTURES, SetupOptions
from eco2._cli.setup.plan import SetupPlan
from eco2._cli.setup.policy_file import PolicyFile
from eco2._cli.setup.questions import Questions, ask_program, plan_option_settings
from eco2._cli.setup.releases import choose_operator_releases
from eco2._cli.stack import Stack, load_stack
from eco2._cli.stack_settings import write_stack_settings
from eco2._engine.kubectl import ClusterClient
from eco2._project.stack_file import qualify_setting_key
from infra.library.engine.errors import SettingsError

_ESC_WARNING = (
    "warning: setup does not read a KUBECONFIG that the stack's ESC environment sets, but `pulumi up` does. If it sets "
    "one, run setup as: pulumi env run ENVIRONMENT --interactive -- eco2 setup …"
)


def set_up_stack(folder: Path, options: SetupOptions) -> int:
    """Returns the exit code. Raises ``CliError``."""
    has_terminal = sys.stdin is not None and sys.stdin.isatty()
    try:
        return run_setup(
            ask_program(load_stack(folder, options.stack), options),
            options,
            Prompter(has_terminal=has_terminal, wants_secrets=not options.dry_run),
        )
    except SettingsError as error:
        raise CliError(str(error)) from None
    except OSError as error:
        raise CliError(f"{error.filename or 'A file'} cannot be read or written: {error.strerror}.") from None


def run_setup(stack: Stack, options: SetupOptions, prompter: Prompter) -> int:
    plan = SetupPlan(stack)
    policies = PolicyFile(stack)
    plan.values |= find_images_released_elsewhere(stack)
    plan_option_settings(plan, options)
    plan.expect_architectures(options.architecture)
    cluster = connect_to_cluster(plan.stack)
    context_findings = plan_context(plan, cluster)
    apply_fixes(plan, cluster, checks.CLUSTER_CHECKS)
    Questions(plan, options, prompter, is_local=detect_local_cluster(cluster) is not None).ask_questions()
    plan_encryption(plan, policies, cluster, options.encrypted_storage, prompter)
    builds = _plan_builds(plan, cluster, options, prompter)
    prompter.require_all_answers()
    plan_access(plan, cluster)
    say("Checking the operators' manifests and the images ...")
    apply_fixes(plan, cluster, {**checks.CLUSTER_CHECKS, "releases": choose_operator_releases})
    broker_findings = plan_broker_image(plan, cluster)
    apply_fixes(plan, cluster, checks.STACK_CHECKS)
    for build in builds:
        plan.values.pop(build.key, None)
    findings, awaited = _remaining_findings(plan.stack, cluster, builds)
    findings += [*context_findings, *broker_findings]
    say("\nThese checks include the changes that setup proposes:")
    say("\n".join([*(finding.format_line(stack.name, cluster.kubectl) for finding in findings), ""]))
    policies.update_from_plan(plan, cluster, [build.reference for build in builds])
    steps = _describe_steps(plan, policies, builds)
    say("\n".join(steps) if steps else f"No changes are needed in {stack.file.name}.")
    has_failed = any(finding.state is Severity.FAILED for finding in findings)
    if has_failed and not options.force:
        say(_format_refusal_message(stack, findings, has_steps=bool(steps)))
        return 1
    if steps and options.dry_run:
        say("\nThis was a dry run: nothing was written.")
        return 0
    if steps:
        if not options.yes and not prompter.ask_confirmation():
            say("Nothing was written.")
            return 1
        _apply_plan(plan, policies, builds, options, prompter)
    if advice := describe_private_api(plan.stack, cluster):
        say(f"\n{advice}")
    update = "eco2 deploy" if stack.image_key and _builds_own_image(plan, builds) else "pulumi up"
    next_step = awaited or f"{update} --stack {shlex.quote(stack.name)}"
    say(f"\nNext{', to create the registry' if awaited else ''}: {next_step}")
    return 0


def _builds_own_image(plan: SetupPlan, builds: Sequence[ImageBuild]) -> bool:
    return bool(builds) or building.was_built_here(plan.stack.get(plan.stack.image_key))


def connect_to_cluster(stack: Stack) -> ClusterClient:
    cluster = stack.cluster()
    context = check_context(cluster)
    if context.state is not Severity.OK:
        raise CliError(f"{context.text} Run: {context.command}" if context.command else context.text)
    say(
        replace_control_characters(f"Setting up the stack {stack.name} in the context {cluster.get_context_name()} ...")
    )
    if stack.has_environments and not stack.is_deployed and not stack.has_setting("kubernetes:kubeconfig"):
        say_to_stderr(_ESC_WARNING)
    return cluster


def apply_fixes(plan: SetupPlan, cluster: ClusterClient, by_subject: Mapping[str, checks.Check]) -> None:
    """Repeats each check until it has no applicable fix left, because one fix may require another."""
    for subject, check in by_subject.items():
        while any([plan.apply_fix(finding) for finding in checks.run_check(subject, check, plan.stack, cluster)]):
            continue


def _plan_builds(
    plan: SetupPlan, cluster: ClusterClient, options: SetupOptions, prompter: Prompter
) -> list[ImageBuild]:
    local = building.find_loadable_cluster(plan.stack, cluster, checks.stack_architectures(plan.stack, cluster))
    has_work = building.has_work(plan.stack, options.registry, options.rebuild, local)
    if has_work and not checks.stack_architectures(plan.stack, cluster):
        question = "No node reports its architecture. Which architecture should the images be built for?"
        flag = f"--architecture {'|'.join(ARCHITECTURES)}"
        usual = building.DEFAULT_ARCHITECTURE
        plan.expect_architectures(prompter.ask_text(question, flag, default=usual, choices=ARCHITECTURES))
    stack = plan.stack
    registry = options.registry
    unplaced = [] if registry else building.keys_needing_registry(stack, options.rebuild, local)
    if unplaced and not (registry := _ask_for_registry(unplaced, cluster, prompter)):
        return []
    builds = building.plan_builds(stack, checks.stack_architectures(stack, cluster), registry, options.rebuild, local)
    builds = [build for build in builds if build.key not in plan.asked_for and not build.is_done(stack.get(build.key))]
    if any(isinstance(build, LocalBuild) for build in builds) and stack.get("imagePullPolicy") == "Always":
        plan.choose_setting("imagePullPolicy", "IfNotPresent", "Loading images into the nodes")
    return builds


def _ask_for_registry(keys: Sequence[str], cluster: ClusterClient, prompter: Prompter) -> str:
    question = "Which registry should setup push the images to (for example ghcr.io/NAME)? The nodes pull from it."
    if detect_local_cluster(cluster):
        question = f"Images that need a digest (eco2:imageDigests) or two architectures cannot be loaded. {question}"
    flags = ("--model-image" if key == "eco2:modelImage" else "--app-image" for key in keys)
    return prompter.ask_text(question, f"--registry HOST/PATH, or {' and '.join(flags)}")


def _remaining_findings(
    stack: Stack, cluster: ClusterClient, builds: Sequence[ImageBuild]
) -> tuple[list[Finding], str]:
    """Returns the findings for the planned stack, and the commands that create its registry if it needs one."""
    built = {build.key for build in builds}
    waiting = set(building.missing_image_keys(stack)) - built if building.awaits_registry(stack) else set()
    findings = checks.check_all(stack.with_settings({build.key: build.reference for build in builds}), cluster)
    awaited = next((finding.command for finding in findings if qualify_setting_key(finding.subject) in waiting), "")
    findings = [finding for finding in findings if qualify_setting_key(finding.subject) not in built | waiting]
    return merge_warnings(stack, findings), awaited


def _describe_steps(plan: SetupPlan, policies: PolicyFile, builds: Sequence[ImageBuild]) -> list[str]:
    stack = plan.before
    steps = [] if stack.exists else [f"Setup will create the stack {stack.name}."]
    if settings := list(plan.format_lines()):
        steps += [f"Setup will write into {stack.file.name}:", *settings]
    if rules := policies.describe_changes():
        steps += [f"Setup will update the policy configuration in {policies.path}:", *rules]
    return steps + [f"Setup will {build}." for build in builds]


def _format_refusal_message(stack: Stack, findings: Sequence[Finding], *, has_steps: bool) -> str:
    failures = [finding for finding in findings if finding.state is Severity.FAILED]
    text = f"\nThese checks have failed: {', '.join(dict.fromkeys(finding.subject for finding in failures))}."
    if has_steps:
        text += " Nothing was written. Fix them and run setup again, or add --force."
    if not stack.exists and any(finding.settings for finding in failures):
        text += f" Before you run `pulumi config set`, create the stack: pulumi stack init {shlex.quote(stack.name)}"
    return text


def _apply_plan(
    plan: SetupPlan, policies: PolicyFile, builds: Sequence[ImageBuild], options: SetupOptions, prompter: Prompter
) -> None:
    """Writes the settings and then builds the images, so that a failed build does not lose the user's answers."""
    stack = plan.before
    needs_passphrase = plan.secrets or not stack.exists
    environment = ask_passphrase_once(stack, prompter, options.secrets_provider) if needs_passphrase else {}
    if stack.exists:
        stack.pulumi.run("stack", "select")
    else:
        provider = [f"--secrets-provider={options.secrets_provider}"] if options.secrets_provider else []
        stack.pulumi.with_variables(environment).run("stack", "init", *provider)
    if plan.values or plan.secrets:
        write_stack_settings(stack, plan.values, plan.secrets, environment)
        say(f"Wrote {stack.file.name}.")
    policies.write()
    for build in builds:
        image = build.run()
        write_stack_settings(stack, {build.key: image}, {}, environment)
        say(f"Set {build.key} to {image}.")
