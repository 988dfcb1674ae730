"""Extracts the commands from the docs, and classifies them by how they are tested.

tests/unit/test_manual.py reports commands that are neither tested nor exempted.
"""

import ast
import re
import textwrap
from collections.abc import Iterator, Mapping

from app import topology
from lab.clients.brokers import BROKER_PODS
from tests.common.clients import ROOT

_USAGE_ONLY = ROOT / "docs" / "reference" / "commands.md"
"""This generated page prints usage lines, not commands to run."""

PAGES = [ROOT / "README.md", *sorted(set((ROOT / "docs").rglob("*.md")) - {_USAGE_ONLY})]

CONTEXT_OPTION = '--context "${CONTEXT:?}" '
"""Each kubectl command starts with this option. Tests name a command without it, and ``with_context`` restores it."""
SET_CONTEXT = "CONTEXT=$(pulumi config get kubernetes:context)"

_BLOCK = re.compile(r"(?ms)^ *```\w*\n(.*?)^ *```$")
_PROMPT = re.compile(r"(?m)^ *\$ (.+?)(?:\s+#\s.*)?$")
_INLINE = re.compile(r"`([^`]+)`")
_WHOLE = re.compile(
    r"(?:[A-Z_]+=\S+ )*"
    r"(aws|curl|df|docker|helm|kind|kubectl|make|pulumi|python3?|rabbitmq[\w-]+|sh"
    r"|eco2 logs --stack STACK|eco2 dead-letters \w+ --stack)"
    r" (?!.*…$)"
)
"""Matches a program with arguments. A single word is only a name, and a trailing ellipsis marks a partial command."""

MAKE = re.compile(r"(?:\S+=\S+ )*make ")
"""Commands that tests/unit/test_manual.py checks with ``make --dry-run``."""

READ_ONLY = re.compile(
    r"kubectl (-n \S+ )?(get|describe|logs|rollout status) "
    r"|kubectl -n \S+ exec \S+ -- (rabbitmqctl list_|rabbitmq-diagnostics |df )"
    r"|kubectl -n \S+ exec \S+ -- python -m app\.(?!erasure )[\w.]+ (?!.*--yes)"
    r"|kubectl -n scan exec \S+ -- python -m app\.model_client\.trial$"
    r"|eco2 logs --stack STACK "
    r"|eco2 dead-letters \w+ --stack STACK(?!.*--yes)"
    r"|curl -s "
    r"|pulumi (stack output|preview$)"
    r"|python3 -m app\.definitions "
)
"""Read-only commands. tests/cluster/test_manual.py runs every command that starts with a match."""

FORWARDS = re.compile(r"kubectl -n \S+ port-forward ")
"""Commands that run until they are interrupted. tests/cluster/test_manual.py starts and stops them."""

SETS = re.compile(r"pulumi config set")
"""Commands that change only a stack's config file. tests/cluster/test_manual.py runs them on a separate stack."""

SETS_CONTEXT = re.compile(re.escape(SET_CONTEXT.removesuffix(")")) + r"( --stack \w+)?\)$")
"""tests/cluster/docs_reader.py runs this before each kubectl command."""

AUTO_TESTED = (MAKE, READ_ONLY, FORWARDS, SETS, SETS_CONTEXT)

EXEMPT = {
    r"\.venv/bin/python -m tests\.regressions ": "it takes minutes; test_regressions.py runs the same comparison",
    r"kubectl -n NAMESPACE describe certificate ": "the lab has no cert-manager",
    r"kubectl -n redis (patch persistentvolumeclaim|delete statefulset) ": "the lab's volumes cannot be expanded",
    r"kubectl get -n NAMESPACE backups\.": "only a database with backups has these; test_changes.py runs it",
    r"aws |pulumi .*(s3://|Registry\*\*)|for STACK in |ACCOUNT=": "there is no AWS account",
    r"gh |environment\b|git .*git push": "there is no repository on GitHub",
    r"(export AWS_REGION|FILES|REGISTRY|API|REVIEWER)=|printf .*CODEOWNERS$|git switch |\$EDITOR ": (
        "it only prepares the commands for AWS and GitHub"
    ),
    r"eco2 setup --stack dev --registry \$REGISTRY$": "there is no ECR; test_setup_on_eks.py runs it on a fake cluster",
    r"(PULUMI_DEBUG_COMMANDS=true )?pulumi (up|preview|refresh|destroy|state unprotect --all) --stack prod": (
        "the tests run it for the selected stack, without --stack"
    ),
    r"eco2 deploy --stack (dev|prod)( --keep-image --dry-run)?$": "the tests deploy without --stack, or as CI does",
    r"kubectl (cordon --selector eks\.|drain NODE )": "there is no EKS; `make chaos` drains the lab's nodes",
    r"kubectl taint node NODE ": "the lab's volumes cannot move to another node",
    r"python -m eco2\.infra\.manifests pin ": "the tests cannot reach GitHub; test_package.py pins other files",
    r"cd \S+$|pip install --upgrade pyjwt$": "it runs none of this project's code",
    r"uv tool install ": "its URL is the reader's own; tests install from a wheel and from a local URL",
    r"kubectl -n events |eco2 logs --stack STACK (events-worker|outbox)": (
        "only a stack with Kafka has these; test_kafka.py runs them"
    ),
    r"kubectl -n scan exec \S+ -- celery -A app call app\.tasks\.send_report ": "it needs the reader's own task",
    r"kubectl -n shop ": "it needs an example's stack; test_example*.py run these, but forward another port",
    r"kubectl -n (billing|mq) |eco2 logs --stack dev invoicer$|pulumi stack output diagram$": (
        "test_example_queues.py or test_vhost_changes.py runs it"
    ),
    r"pulumi stack output \w+ --show-secrets$": "only a program with that output has it; test_sharing.py runs it",
    r"pulumi stack select (STACK|prod)$": "test_selected_stack.py runs it for prod",
    r"eco2 setup --stack dev --app-image IMAGE$": "it is interactive, and needs the image of the reader's own app",
    r"kubectl -n monitoring logs alertmanager-": "only a stack with a receiver has it; test_alerting.py runs it",
    r"kubectl -n cnpg-system |kubectl -n postgres \w+ \w+\.postgresql\.cnpg\.io": (
        "only a stack with highAvailability or backups has these; test_backups.py runs them"
    ),
    r"sh /etc/redis/server\.sh ": "it runs in a Redis container; test_redis_roles.py runs it there",
    r"kubectl -n NAMESPACE exec POD -c redis -- |.* exec redis sh /etc/eco2/redis-aof\.sh ": (
        "it needs a Redis with a full or damaged volume; test_redis_damage.py runs the scripts in one"
    ),
    r"pulumi (policy publish|destroy --target)$": "the manual only warns against it",
    r"pulumi refresh$": "it follows the deletion of a whole cluster, with which the lab also deletes its state",
    r"kind (create|delete) cluster$": "kind downloads its node image, and the tests reach no image registry",
    r"pulumi login --local$": "it writes to the real home folder, whatever HOME is; tests set PULUMI_BACKEND_URL",
    r"eco2 setup( --stack \w+)?$": (
        "its defaults need GitHub and public registries; test_own_cluster.py adds flags, and test_prompts.py answers "
        "prompts on a terminal"
    ),
    r"eco2 setup --stack prod --(issuer URL|set apiServiceType=)": (
        "it is interactive; test_private_prod.py and test_setup_access.py add --yes"
    ),
    r"python3 -m eco2 check ": "tests/unit/cli/check runs it, and compares its output with the page",
    r".* \| eco2 check -$": "it needs the reader's own broker or chart; tests/unit/cli/check pipes both formats",
    r"eco2 (lab up --no-deploy|setup .* localhost:5000/eco2)$": "test_own_cluster.py runs these with more flags",
    r"ollama pull ": "the tests cannot reach Ollama's registry; test_ollama.py imports a smaller model",
    r"llama-server ": "the tests install only Ollama",
    r"cd deploy/prod && cp ": "it opens an interactive editor; test_destroy.py writes the file",
}
"""Maps a pattern for the start of a command to the reason why the tests cannot run it as printed."""


def documented_commands() -> dict[str, str]:
    """Returns each command in the docs, without its trailing comment, mapped to the first page that contains it."""
    commands: dict[str, str] = {}
    for page in PAGES:
        for command in commands_in(page.read_text()):
            commands.setdefault(command, str(page.relative_to(ROOT)))
    return commands


def commands_in(text: str) -> list[str]:
    """Returns the commands of a page, without kubectl's context."""
    return [command.replace(CONTEXT_OPTION, "") for command in printed_commands_in(text)]


def with_context(script: str) -> str:
    """Returns the script as the manual prints it."""
    return re.sub(r"\bkubectl (?!config )", lambda found: found[0] + CONTEXT_OPTION, script)


def printed_commands_in(text: str) -> list[str]:
    """Returns the commands in a page's code blocks, which may be indented in a list, and then those in backticks."""
    inline = (" ".join(span.split()) for span in _INLINE.findall(_BLOCK.sub("", text)))
    in_blocks = (command for block in _BLOCK.findall(text) for command in _PROMPT.findall(block))
    return [*in_blocks, *filter(_WHOLE.match, inline)]


def readme_session(first_command: str) -> dict[str, str]:
    """Finds the README's code block that starts with this command, and maps each of its commands to their output."""
    blocks = (_PROMPT.split(block)[1:] for block in _BLOCK.findall((ROOT / "README.md").read_text()))
    [parts] = (parts for parts in blocks if parts[:1] == [first_command])
    return dict(zip(parts[::2], parts[1::2], strict=True))


def assert_readme_shows(command: str, output: str) -> None:
    """Asserts that the command's output contains each excerpt that the README prints for it."""
    for excerpt in readme_session(command)[command].split("…"):
        assert " ".join(excerpt.split()) in " ".join(output.split())


def local_model_settings() -> str:
    """Returns the lines that the guide to models tells users of Ollama to add to ``.env``."""
    blocks = _BLOCK.findall((ROOT / "docs" / "how-to" / "models.md").read_text())
    [block] = (textwrap.dedent(block) for block in blocks if block.lstrip().startswith("MODEL_BASE_URL="))
    return block


def matching(pattern: re.Pattern[str]) -> list[str]:
    """Returns the commands in the docs that start with the pattern, except those in ``EXEMPT``."""
    return [
        command
        for command in documented_commands()
        if pattern.match(command) and not any(re.match(other, command) for other in EXEMPT)
    ]


def read_only(prefix: str | tuple[str, ...]) -> list[str]:
    """Returns the read-only commands with this prefix, for a test whose stack can run the exempted ones."""
    commands = [command for command in documented_commands() if command.startswith(prefix) and READ_ONLY.match(command)]
    assert commands, f"the docs have no command that starts with {prefix}"
    return commands


def string_literals() -> Iterator[str]:
    """Yields every string literal in the cluster, container and preview tests, which includes the commands they run."""
    for folder in ("cluster", "containers", "preview"):
        for file in (ROOT / "tests" / folder).glob("*.py"):
            for node in ast.walk(ast.parse(file.read_text())):
                if isinstance(node, ast.Constant) and isinstance(node.value, str):
                    yield node.value


def placeholder_values(scan: str, pod: str) -> dict[str, str]:
    """Returns a value for each placeholder in the ``READ_ONLY`` and ``FORWARDS`` commands."""
    return {
        "BROKER": f"{BROKER_PODS}-0",
        "DAY": "2026-01-01",
        "ID": scan,
        "NAMESPACE": "scan",
        "POD": pod,
        "PORT": "9000",
        "PREFIX": scan[:8],
        "QUEUE": topology.VISION.queue,
    }


def fill_placeholders(command: str, values: Mapping[str, str]) -> str:
    """Returns the command with its uppercase placeholders replaced. Raises ``KeyError`` if a value is missing."""
    return re.sub(r"(?<![\w$=-])[A-Z]{2,}(?![\w=:])", lambda word: values[word[0]], command)
