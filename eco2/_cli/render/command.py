"""Implements ``render``: Pulumi plans the stack from an empty state, and the objects are written as files."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import yaml

from eco2._base.console import say
from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli.preview.planning import (
    add_declared_settings,
    ensure_manifests,
    ensure_pulumi_programs,
    list_placeholders,
    read_stack_settings,
    scratch_checkout,
)
from eco2._cli.render import applying, argocd, brokers, directory, plan, secrets
from eco2._cli.render.objects import check_known, render_object
from eco2._cli.render.plan import PlannedResource
from eco2._cli.render.waves import assign_waves
from eco2._cli.stack import SCAN
from eco2._engine.settings import needed_secrets, optional_secrets, program_secrets
from eco2._engine.workspace import Workspace
from eco2._project.stack_file import NAMESPACE, read_stack_file
from infra.config.exposure import check_load_balancer_is_kept
from infra.library.engine.errors import SettingsError

GUIDE = "README.md"


@dataclass(frozen=True, kw_only=True)
class RenderOptions:
    """The options of ``render``."""

    stack: str
    out: Path
    settings: Mapping[str, str]
    """Values that override the stack's settings."""
    stack_file: Path | None
    """A stack file to use instead of Pulumi.<stack>.yaml."""


def render_stack(checkout: Checkout, options: RenderOptions) -> None:
    """Write the stack's objects, without using a cluster or any secret. Raises ``CliError``."""
    with scratch_checkout(checkout) as temporary:
        stack_config = read_stack_settings(temporary, options.stack, options.stack_file)
        programs = ensure_pulumi_programs(temporary)
        manifests = ensure_manifests(temporary, options.stack, stack_config, options.settings)
        workspace = Workspace(
            temporary, options.stack, programs, source=options.stack_file, secret=secrets.make_secret_marker
        )
        rendered = brokers.read_rendered_brokers(options.out)
        left_open = {key.removeprefix(f"{NAMESPACE}:"): value for key, value in list_placeholders(workspace).items()}
        left_open = brokers.keep_series(left_open, rendered)
        workspace.install_engine_and_plugins(["kubernetes", "aws"])
        config = add_declared_settings(temporary, stack_config)
        extra_secrets = [*optional_secrets({"config": config}, options.settings), *program_secrets(stack_config)]
        workspace.write_stack_file(
            {**left_open, **options.settings, **manifests},
            {key: secrets.make_secret_marker(key) for key in extra_secrets},
        )
        resources = preview_plan(workspace, brokers.to_variables(rendered))
        written = read_stack_file(workspace.stack_file)["config"]
        values = add_declared_settings(temporary, written)
        needed = needed_secrets({"config": values})
        project = read_stack_file(temporary.project / "Pulumi.yaml")["name"]
    if any(resource.type == SCAN for resource in resources):
        _check_rendered_load_balancer(options.out, values.get("eco2:apiServiceType", ""))
    schema = read_stack_file(checkout.root / "Pulumi.yaml")["config"]
    descriptions = dict.fromkeys(program_secrets(stack_config), "A secret setting of your program")
    files = build_output_files(resources, descriptions | {key: schema[key]["description"] for key in needed})
    for script in (secrets.SCRIPT, applying.SCRIPT):
        files[script] = applying.with_context(files[script], str(config.get("kubernetes:context") or ""))
    chosen = {key: value for key, value in left_open.items() if key not in options.settings}
    unset = sorted(key for key, value in chosen.items() if value and any(value in text for text in files.values()))
    files[argocd.APPLICATION] = directory.as_yaml(
        argocd.build_argocd_application(f"{project}-{options.stack}", options.out)
    )
    directory.sync_directory(options.out, {**files, GUIDE: render_readme(options.stack, unset)})
    secrets.ignore_env_file(options.out)
    say(f"{sum(name.endswith('.yaml') for name in files)} objects in {options.out}, see its {GUIDE}")
    for key in unset:
        say(f"placeholder: {key} is {left_open[key]!r}; set the real value with --set {key}=…")


def _check_rendered_load_balancer(out: Path, service_type: str) -> None:
    """The program sees only an empty state here, so the files of the last run stand for what is deployed."""
    try:
        services = [yaml.safe_load(file.read_bytes()) for file in out.glob("wave-*/service.*.yaml")]
        check_load_balancer_is_kept(service_type, filter(None, services))
    except (SettingsError, yaml.YAMLError) as error:
        raise CliError(f"{out}: {error}") from None


def preview_plan(workspace: Workspace, variables: Mapping[str, str]) -> list[PlannedResource]:
    """Return the engine's plan. Raises ``CliError`` with the program's error messages."""
    saved = workspace.checkout.scratch / "plan.json"
    # --show-secrets reveals only markers, because the real secrets are not known here.
    options = ["--json", "--show-secrets", f"--save-plan={saved}"]
    outcome = workspace.pulumi.with_variables({**secrets.PASSWORD_MARKER_ENV, **variables}).operate("preview", *options)
    if outcome.code:
        raise CliError(plan.read_preview_errors(outcome.output) or f"the preview has failed:\n{outcome.last_lines}")
    return plan.parse_plan(saved.read_text("utf-8"))


def build_output_files(resources: Sequence[PlannedResource], descriptions: Mapping[str, str]) -> dict[str, str]:
    """Return the content of all files except the guide, by path. ``descriptions`` describe the stack's secrets."""
    secrets.check_no_secret_leaks(resources)
    check_known(resources)
    hidden = [resource for resource in resources if resource.is_secret]
    files = {}
    namespaces = {}
    planned_inputs = {}
    for urn, wave in assign_waves(resources).items():
        resource = next(candidate for candidate in resources if candidate.urn == urn)
        content = render_object(resource, wave)
        name = directory.file_name(content, wave)
        if name in files:
            raise CliError(f"two objects would be written to {name}, one of them {resource.title}")
        files[name] = directory.as_yaml(content)
        planned_inputs[name] = resource.inputs
        if resource.kind == "Namespace":
            namespaces[resource.name] = name
    descriptions = secrets.required_secrets(hidden, descriptions)
    needed = sorted(namespaces[name] for name in namespaces.keys() & {resource.namespace for resource in hidden})
    return {
        **files,
        secrets.EXAMPLE: secrets.example_env_file(hidden, descriptions),
        secrets.SCRIPT: secrets.build_secrets_script(hidden, list(descriptions), needed),
        applying.SCRIPT: applying.apply_script(planned_inputs),
    }


def render_readme(stack: str, unset: Sequence[str]) -> str:
    """Return the README that explains how to use the directory."""
    lines = _GUIDE.format(
        stack=stack,
        script=secrets.SCRIPT,
        example=secrets.EXAMPLE,
        apply=applying.SCRIPT,
        application=argocd.APPLICATION,
    )
    if unset:
        lines += '\nThese settings have placeholder values (to set them, render again with `SET="KEY=VALUE …"`):\n\n'
        lines += "".join(f"- `{key}`\n" for key in unset)
    return lines


_GUIDE = """\
# Stack {stack}, rendered

`make render STACK={stack} OUT=…` generated these files. Do not edit them: change the stack and render again.

```console
$ cp {example} secrets.env && $EDITOR secrets.env     # keep it out of Git
$ sh {script} secrets.env                             # creates the Secrets, which are not rendered
$ sh {apply}                            # applies the objects, wave by wave
```

For Argo CD 3.1 or later, push this folder and check `repoURL` and `path` in `{application}`.
Apply that file with kubectl instead of running `{apply}`.
"""
