"""The commands that the pages print for people, and by what a test runs each of them.

tests/unit/test_manual.py finds those that nothing runs.
"""

import ast
import re
from collections.abc import Iterator, Mapping

from tests.common.clients import ROOT

_USAGE_ONLY = ROOT / "docs" / "reference" / "commands.md"
"""This generated page prints usage lines, not commands to run. test_command_line.py parses its examples."""

PAGES = [ROOT / "README.md", *sorted(set((ROOT / "docs").rglob("*.md")) - {_USAGE_ONLY})]

_BLOCK = re.compile(r"(?ms)^ *```\w*\n(.*?)^ *```$")
_PROMPT = re.compile(r"(?m)^ *\$ (.+?)(?:\s+#\s.*)?$")
_INLINE = re.compile(r"`([^`]+)`")
_WHOLE = re.compile(
    r"(?:[A-Z_]+=\S+ )*"
    r"(aws|curl|deadletters|df|docker|helm|kind|kubectl|make|pulumi|python3?|rabbitmq[\w-]+|sh) (?!.*…$)"
)
"""A program and what it is told. One word is a name, and dots at the end stand for whatever somebody likes."""

MAKE = re.compile(r"(?:\S+=\S+ )*make ")
"""``make`` itself tells whether it would run these."""

LOOKS = re.compile(
    r"kubectl (-n \S+ )?(get|describe|logs|rollout status) "
    r"|kubectl -n \S+ exec \S+ -- (rabbitmqctl list_|rabbitmq-diagnostics |df )"
    r"|kubectl -n \S+ exec \S+ -- python -m app\.(?!erasure )[\w.]+ (?!.*--yes)"
    r"|deadletters (?!.*--yes)"
    r"|curl -s "
    r"|pulumi (stack output|preview$)"
    r"|python3 -m app\.definitions "
)
"""What changes nothing in a cluster. tests/cluster/test_manual.py runs whatever begins like this."""

FORWARDS = re.compile(r"kubectl -n \S+ port-forward ")
"""What goes on until somebody ends it. The same test does."""

SETS = re.compile(r"pulumi config set")
"""What changes a stack's file alone. The same test runs these on a stack of its own."""

DEFINES = re.compile(r"\w+\(\) ")
"""What the commands behind it need."""

BY_THEMSELVES = (MAKE, LOOKS, FORWARDS, SETS, DEFINES)

NOT_HERE = {
    r"kubectl -n NAMESPACE describe certificate ": "the lab has no cert-manager",
    r"kubectl -n redis (patch persistentvolumeclaim|delete statefulset) ": "the lab has volumes that cannot grow",
    r"aws |pulumi .*(awskms:|Registry\*\*)": "there is no AWS account",
    r"kubectl (cordon --selector eks\.|drain NODE )": "there is no EKS; `make chaos` drains the lab's nodes",
    r"kubectl taint node NODE ": "the lab's volumes cannot move to another node",
    r"docker compose up": "it stays in the foreground; test_docker.py runs it with --detach",
    r"python -m infra\.manifests pin ": "GitHub is out of reach",
    r"(cd|pip install|uv tool install) ": "tests install the package with uv, from a wheel and by a local address",
    r"kubectl -n events |.* --consumer kafka$": "only a stack with Kafka has these",
    r"kubectl -n scan exec \S+ -- python -m app\.erasure ": (
        "it deletes a user's data; tests/containers/test_erasure.py runs the same command through Compose"
    ),
    r"kubectl -n shop ": "its stack is an example of its own, which tests/cluster/test_example*.py run",
    r"eco2 setup --stack dev --app-image IMAGE$": "it asks questions, and needs the image of the reader's own app",
    r"kubectl -n monitoring logs alertmanager-": "only a stack with a receiver has it; test_alerting.py runs it",
    r"kubectl -n cnpg-system |kubectl -n postgres \w+ \w+\.postgresql\.cnpg\.io": (
        "only a stack with highAvailability has these; its own tests run them"
    ),
    r"sh /etc/redis/server\.sh ": "it is typed in a server's container; test_redis_roles.py runs it there",
    r"pulumi refresh$": "it follows the deletion of a whole cluster, with which the lab also deletes its state",
    r"kind (create|delete) cluster$": "kind downloads its node image, and the tests reach no image registry",
    r"pulumi login --local$": "it would change the login of this machine's user; tests set PULUMI_BACKEND_URL",
    r"eco2 setup( --stack \w+)?$": "it asks questions; test_own_cluster.py answers them with flags",
    r"python3 -m lab$": "it is the name of the command in a checkout",
    r"eco2 (up --no-deploy|setup .* localhost:5000/eco2)$": "test_own_cluster.py runs these with more flags",
    r"pulumi config set .* --cwd \.lab/": "it would change a secret of the lab that the other tests use",
    r"python3 -m venv ": "`make` has made the environment that the tests run in",
    r"cd deploy/prod && cp ": "an editor waits for people; test_destroy.py writes the file",
}
"""Why nothing here can run the commands that begin like this."""


def printed() -> dict[str, str]:
    """Each command as it is printed, without what is said behind it, and the page that prints it first."""
    found: dict[str, str] = {}
    for page in PAGES:
        for command in commands_in(page.read_text()):
            found.setdefault(command, str(page.relative_to(ROOT)))
    return found


def commands_in(text: str) -> list[str]:
    """Returns the commands in a page's code blocks, which may be indented in a list, and then those in backticks."""
    inline = (" ".join(span.split()) for span in _INLINE.findall(_BLOCK.sub("", text)))
    in_blocks = (command for block in _BLOCK.findall(text) for command in _PROMPT.findall(block))
    return [*in_blocks, *filter(_WHOLE.match, inline)]


def matching(pattern: re.Pattern[str]) -> list[str]:
    """The printed commands that begin like this, without those that cannot run here."""
    return [one for one in printed() if pattern.match(one) and not any(re.match(other, one) for other in NOT_HERE)]


def typed() -> Iterator[str]:
    """All that tests of what runs type, word for word."""
    for folder in ("cluster", "containers", "preview"):
        for file in (ROOT / "tests" / folder).glob("*.py"):
            for node in ast.walk(ast.parse(file.read_text())):
                if isinstance(node, ast.Constant) and isinstance(node.value, str):
                    yield node.value


def filled_in(command: str, values: Mapping[str, str]) -> str:
    """The command with a value for each word in capitals that a reader has to replace. Raises KeyError."""
    return re.sub(r"(?<![\w$=-])[A-Z]{2,}(?![\w=:])", lambda word: values[word[0]], command)
