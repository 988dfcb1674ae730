import json
import re
import subprocess
from base64 import b64encode
from pathlib import Path

import pytest

from eco2._base.errors import CliError
from eco2._cli.render import secrets
from eco2._cli.render.command import build_output_files
from eco2._engine.markers import UNKNOWN
from eco2._engine.settings import SECRETS
from tests.common.cli.rendering import Make

SHELL_METACHARACTERS = "a'b\"c$HOME`id` \\d"


def base64(text: str) -> str:
    return b64encode(text.encode()).decode()


@pytest.mark.parametrize("key", SECRETS)
def test_secret_marker_passes_password_validation(key: str) -> None:
    marker = secrets.make_secret_marker(f"eco2:{key}")
    assert marker.replace("-", "").isalpha()
    assert len(marker) >= 16


def test_secret_value_outside_secret_is_rejected(make_resource: Make) -> None:
    leaking = make_resource(
        "ConfigMap", "c", data={"url": f"redis://:{secrets.make_secret_marker('redisPassword')}@redis"}
    )
    with pytest.raises(CliError, match="ConfigMap c"):
        secrets.check_no_secret_leaks([leaking])
    secrets.check_no_secret_leaks(
        [make_resource("Secret", "s", data={"a": base64(secrets.make_secret_marker("redisPassword"))})]
    )


def test_example_variables_are_documented_and_empty(make_resource: Make) -> None:
    resources = [
        make_resource("Secret", "s", namespace=namespace, stringData={"a": secrets.make_secret_marker(key)})
        for namespace, key in {"scan": "redisPassword", "redis": "redisPassword", "db": "postgresPassword"}.items()
    ]
    text = secrets.example_env_file(resources, {"redisPassword": "Password of Redis"})
    assert "# Password of Redis (redisPassword)\n# Namespaces: redis, scan\nREDIS_PASSWORD=\n" in text


def test_secret_value_in_secret_metadata_is_rejected(make_resource: Make) -> None:
    metadata = {"annotations": {"a": secrets.make_secret_marker("redisPassword")}}
    with pytest.raises(CliError, match="Secret s"):
        secrets.check_no_secret_leaks([make_resource("Secret", "s", metadata=metadata)])


@pytest.mark.parametrize("field", ["data", "stringData"])
def test_token_secret_is_rendered_only_without_content(make_resource: Make, field: str) -> None:
    token = "kubernetes.io/service-account-token"
    assert make_resource("Secret", "s", type=token).is_rendered
    assert not make_resource("Secret", "s", type=token, **{field: {"a": "YQ=="}}).is_rendered


@pytest.mark.parametrize("field", ["data", "stringData"])
def test_unknown_secret_content_is_rejected(make_resource: Make, field: str) -> None:
    with pytest.raises(CliError, match="Secret s has a value that is known only after"):
        build_output_files([make_resource("Secret", "s", **{field: {"a": UNKNOWN}})], {})


def test_secret_may_be_in_a_namespace_that_the_stack_does_not_create(make_resource: Make) -> None:
    files = build_output_files([make_resource("Secret", "s", namespace="existing")], {})
    assert "\ncreate existing s " in files[secrets.SCRIPT]


def test_env_file_is_ignored_unless_the_user_has_own_rules(tmp_path: Path) -> None:
    file = tmp_path / ".gitignore"
    secrets.ignore_env_file(tmp_path)
    assert file.read_text() == "secrets.env\n"
    file.write_text("*.env\n")
    secrets.ignore_env_file(tmp_path)
    assert file.read_text() == "*.env\n"


def run(
    tmp_path: Path, script: str, variables: str | bytes, shell: tuple[str, ...] = ("sh",)
) -> subprocess.CompletedProcess[str]:
    """Runs the script with a fake kubectl that prints its arguments, its input and the files passed to it."""
    kubectl = tmp_path / "bin" / "kubectl"
    kubectl.parent.mkdir()
    kubectl.write_text(
        "#!/bin/sh\n"
        'printf "kubectl %s\\n" "$*" >&2\n'
        'for word; do case "$word" in --from-file=*) cd "${word#*=}"\n'
        'for file in *; do printf "[%s]%s\\n" "$file" "$(cat "$file")"; done;; esac; done\n'
        'case "$*" in *--filename=-) cat;; esac\n'
    )
    kubectl.chmod(0o755)
    (tmp_path / "secrets.env").write_bytes(variables.encode() if isinstance(variables, str) else variables)
    (tmp_path / secrets.SCRIPT).write_text(script)
    return subprocess.run(
        [*shell, secrets.SCRIPT, "secrets.env"],
        cwd=tmp_path,
        env={"PATH": f"{kubectl.parent}:/usr/bin:/bin"},
        capture_output=True,
        text=True,
        check=False,
    )


def test_script_creates_secrets_without_values_in_arguments(make_resource: Make, tmp_path: Path) -> None:
    data = {
        "password": base64(secrets.make_secret_marker("redisPassword")),
        "auth.conf": base64(f"requirepass {secrets.make_secret_marker('redisPassword')}\n"),
        "odd": base64(SHELL_METACHARACTERS),
    }
    secret = make_resource("Secret", "redis", namespace="redis", data=data)
    script = secrets.build_secrets_script([secret], ["redisPassword"], ["wave-00/namespace.redis.yaml"])

    result = run(tmp_path, script, "REDIS_PASSWORD='p$1\"x'\n")

    assert result.returncode == 0, result.stderr
    assert result.stdout == f'[auth.conf]requirepass p$1"x\n[odd]{SHELL_METACHARACTERS}\n[password]p$1"x\n'
    assert "p$1" not in result.stderr, "a secret is in a command line"
    assert "--filename=wave-00/namespace.redis.yaml" in result.stderr.splitlines()[0], (
        "the namespace is not applied first"
    )


def test_script_rejects_missing_value(make_resource: Make, tmp_path: Path) -> None:
    secret = make_resource(
        "Secret", "model", namespace="scan", data={"apiKey": base64(secrets.make_secret_marker("modelApiKey"))}
    )
    result = run(tmp_path, secrets.build_secrets_script([secret], ["modelApiKey"], []), "MODEL_API_KEY=\n")
    assert result.returncode != 0
    assert "MODEL_API_KEY: is not set in" in result.stderr
    assert not result.stdout


def test_non_opaque_secret_is_rejected(make_resource: Make) -> None:
    with pytest.raises(CliError, match=r"Secret n/s is of type kubernetes\.io/tls"):
        secrets.build_secrets_script([make_resource("Secret", "s", namespace="n", type="kubernetes.io/tls")], [], [])


ENV_TEMPLATE = "# 비밀번호 《갊》\nREDIS_PASSWORD={}\n\nMODEL_API_KEY=sk-1\n"
LITERAL = "Ab$1cd&ef;gh`id`$(id)\\n%s#=*~"


def redis_and_model(make_resource: Make) -> str:
    """Returns the script that creates a Redis Secret and a model Secret."""
    found = [
        make_resource("Secret", name, namespace=name, data={"value": base64(secrets.make_secret_marker(key))})
        for name, key in {"model": "modelApiKey", "redis": "redisPassword"}.items()
    ]
    return secrets.build_secrets_script(found, ["redisPassword", "modelApiKey"], [])


@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"], ids=["LF", "CRLF", "CR"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "cp949"])
def test_script_accepts_any_encoding_and_line_ending(
    encoding: str, line_end: str, make_resource: Make, tmp_path: Path
) -> None:
    typed = ENV_TEMPLATE.format(LITERAL).replace("\n", line_end)
    result = run(tmp_path, redis_and_model(make_resource), typed.encode(encoding, errors="replace"))
    assert (result.returncode, result.stdout) == (0, f"[value]sk-1\n[value]{LITERAL}\n"), result.stderr


def test_script_works_in_macos_shell(make_resource: Make, tmp_path: Path) -> None:
    typed = ENV_TEMPLATE.format(LITERAL).replace("\n", "\r\n").encode("utf-16")
    result = run(tmp_path, redis_and_model(make_resource), typed, shell=("bash", "--posix"))
    assert (result.returncode, result.stdout) == (0, f"[value]sk-1\n[value]{LITERAL}\n"), result.stderr


@pytest.mark.parametrize(
    "typed", ["export REDIS_PASSWORD={}", "REDIS_PASSWORD = {} ", "REDIS_PASSWORD='{}'", 'REDIS_PASSWORD="{}"']
)
def test_script_strips_export_quotes_and_spaces(typed: str, make_resource: Make, tmp_path: Path) -> None:
    result = run(tmp_path, redis_and_model(make_resource), f"{typed.format(LITERAL)}\nMODEL_API_KEY='a key'")
    assert (result.returncode, result.stdout) == (0, f"[value]a key\n[value]{LITERAL}\n"), result.stderr


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        ("REDIS_PASSWORD", "no NAME=VALUE"),
        ("REDIS_PASSWORD=hidden-value # a comment", "REDIS_PASSWORD has a blank in its value"),
        ("REDIS_PASSWORD=“hidden-value”", "REDIS_PASSWORD has a character in its value that is not ASCII"),
        ("REDIS_PASSWORD=hidden\u200b-value", "not ASCII, or cannot be seen"),
        ("REDIS_PASSWORD='hidden\t-value'", "not ASCII, or cannot be seen"),
    ],
)
def test_invalid_line_is_reported_and_creates_no_secret(
    line: str, cause: str, make_resource: Make, tmp_path: Path
) -> None:
    result = run(tmp_path, redis_and_model(make_resource), f"\ufeff# mine\r\nMODEL_API_KEY=sk-1\r\n{line}\r\n")
    assert result.returncode == 1
    assert result.stderr.startswith("secrets.env, line 3: ")
    assert cause in result.stderr
    assert "hidden" not in result.stderr + result.stdout, "a secret was printed"
    assert "kubectl" not in result.stderr


def test_script_requires_generated_passwords_but_not_unused_settings(make_resource: Make, tmp_path: Path) -> None:
    [mark] = secrets.PASSWORD_MARKER_ENV.values()
    short = f"{mark}shop-a-password"
    long = f"{mark}shop-a-password-password"
    data = {"a": base64(short), "b": base64(long), "url": base64(f"amqp://b:{long}@mq")}
    secret = make_resource("Secret", "login", namespace="shop", data=data)
    keys = list(secrets.required_secrets([secret], {"redisPassword": "Password of Redis"}))

    values = "GENERATED_SHOP_A_PASSWORD=one\nGENERATED_SHOP_A_PASSWORD_PASSWORD=two\n"
    result = run(tmp_path, secrets.build_secrets_script([secret], keys, []), values)

    assert result.stdout == "[a]one\n[b]two\n[url]amqp://b:two@mq\n", result.stderr


def test_script_keeps_labels_and_annotations(make_resource: Make, tmp_path: Path) -> None:
    metadata = {"labels": {"cnpg.io/reload": "true"}, "annotations": {"note": SHELL_METACHARACTERS}}
    secret = make_resource("Secret", "s", namespace="n", metadata=metadata, stringData={"a": "b"})
    result = run(tmp_path, secrets.build_secrets_script([secret], [], []), "")
    [patch] = re.findall(r"--patch=(.*) --output", result.stderr)
    assert json.loads(patch) == {"apiVersion": "v1", "kind": "Secret", "metadata": secret.inputs["metadata"]}


def test_names_with_dots_and_hyphens_get_variables(make_resource: Make, tmp_path: Path) -> None:
    [mark] = secrets.PASSWORD_MARKER_ENV.values()
    values = {"a": f"{mark}shop-mail.eu-password", "b": secrets.make_secret_marker("shop:api-key")}
    files = build_output_files([make_resource("Secret", "s", stringData=values)], {"shop:api-key": "A key"})
    result = run(tmp_path, files[secrets.SCRIPT], "GENERATED_SHOP_MAIL_EU_PASSWORD=one\nAPI_KEY=two\n")
    assert result.stdout == "[a]one\n[b]two\n", result.stderr


def test_script_of_a_stack_without_secrets_runs(tmp_path: Path) -> None:
    result = run(tmp_path, secrets.build_secrets_script([], [], []), "")
    assert result.returncode == 0, result.stderr
