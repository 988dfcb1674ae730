"""Every exported argument either treats an Output like its value, or rejects it by name."""

import asyncio
import functools
import inspect
from collections.abc import Callable, Iterator
from typing import Any

import eco2
import pulumi
import pytest
from pulumi import Output

from infra.library.engine.errors import SettingsError
from tests.certificates import Authority
from tests.common.infra.input_examples import EXAMPLES, MARK, plain_app
from tests.common.recording import Recording, record

Replace = Callable[[str, Any], Any]
"""Takes an argument's name, such as ``Web.host``, and its value. Returns the value to pass."""
Run = Callable[[Any, Replace], Recording]
RETURNED_BY_METHODS = (eco2.Egress, eco2.Publisher, eco2.VhostClient, eco2.VhostViewer)


def list_callables() -> Iterator[Any]:
    for exported in (getattr(eco2, name) for name in eco2.__all__):
        if exported not in RETURNED_BY_METHODS:
            yield exported
        for name, method in inspect.getmembers(exported, inspect.isroutine):
            is_internal = name.startswith("_") or (method.__doc__ or "").startswith("Internal:")
            if not is_internal and "infra." in method.__module__:
                yield method


ARGUMENTS = {
    f"{target.__qualname__}.{name}": (target, parameter)
    for target in list_callables()
    for name, parameter in inspect.signature(target).parameters.items()
    if name != "self"
}
INPUTS = {name for name, (_, parameter) in ARGUMENTS.items() if "Output" in str(parameter.annotation)}


def can_be_one_output(name: str) -> bool:
    parameter = ARGUMENTS[name][1]
    members = map(str, getattr(parameter.annotation, "__args__", ()))
    is_input = any(member.startswith("collections.abc.Awaitable") for member in members)
    return is_input and parameter.kind is not parameter.VAR_POSITIONAL


def each_item(wrap: Callable[[Any], Any], value: Any) -> Any:
    if isinstance(value, dict):
        return {key: wrap(item) for key, item in value.items()}
    return type(value)(map(wrap, value)) if isinstance(value, list | tuple) else wrap(value)


def whole(wrap: Callable[[Any], Any], name: str, value: Any) -> Any:
    return wrap(value) if can_be_one_output(name) else each_item(wrap, value)


def from_engine(value: Any) -> Output[Any]:
    return Output.from_input(each_item(lambda item: float(item) if isinstance(item, int) else item, value))


def unknown(_value: Any) -> Output[Any]:
    return Output(set(), asyncio.sleep(0), asyncio.sleep(0, False))


def unchanged(_name: str, value: Any) -> Any:
    return value


@pytest.fixture(autouse=True)
def _comparable_recordings(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PULUMI_ERROR_OUTPUT_STRING", "true")
    monkeypatch.setattr("secrets.token_hex", lambda length: "ab" * length)


@pytest.fixture(scope="module")
def used() -> dict[Any, set[str]]:
    """Collects the arguments that each example has set."""
    return {example: set() for example in EXAMPLES}


@pytest.fixture(scope="module")
def run(tmp_path_factory: pytest.TempPathFactory, used: dict[Any, set[str]]) -> Run:
    ca = Authority.create(tmp_path_factory.mktemp("inputs") / "ca").certificate.read_text()

    @functools.cache
    def run_example(example: Any, replace: Replace) -> Recording:
        def call(target: Any, *arguments: Any, **keywords: Any) -> Any:
            bound = inspect.signature(target).bind(*arguments, **keywords)
            bound.apply_defaults()
            for key, value in bound.arguments.items():
                name = f"{target.__qualname__}.{key}"
                if name in INPUTS and value and isinstance(value, str | int | list | tuple | dict):
                    used[example].add(name)
                    bound.arguments[key] = replace(name, value)
            return target(*bound.args, **bound.kwargs)

        return record(lambda: example(call, ca))

    return run_example


def without_nulls(value: Any) -> Any:
    """The SDK omits a plain None, and sends an Output's None as null. Both mean "not set"."""
    if isinstance(value, dict):
        return {key: without_nulls(item) for key, item in value.items() if item is not None}
    return list(map(without_nulls, value)) if isinstance(value, list) else value


def objects(stack: Recording) -> dict[tuple[str, ...], Any]:
    return {
        (resource.type, resource.metadata.get("namespace", ""), resource.metadata["name"]): without_nulls(
            resource.inputs
        )
        for resource in stack.resources
        if resource.metadata
    }


def list_plain_texts(value: Any, secrets: frozenset[str], path: str = "") -> Iterator[str]:
    if path in secrets:
        return
    if isinstance(value, dict):
        for key, item in value.items():
            yield from list_plain_texts(item, secrets, f"{path}.{key}".lstrip("."))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from list_plain_texts(item, secrets, f"{path}[{index}]")
    else:
        yield f"{path}={value}"


def test_examples_set_every_argument_that_accepts_outputs(run: Run, used: dict[Any, set[str]]) -> None:
    for example in EXAMPLES:
        run(example, unchanged)
    assert set().union(*used.values()) == INPUTS


@pytest.mark.parametrize("name", sorted(ARGUMENTS.keys() - INPUTS - {"Pod.affinity", "Pod.tolerations"}))
def test_plain_argument_rejects_an_output_by_name(name: str) -> None:
    target, parameter = ARGUMENTS[name]
    others = dict.fromkeys(inspect.signature(target).parameters)

    def program() -> None:
        output = Output.from_input("value")
        for value in (output, [output], {"key": output}):
            with pytest.raises(SettingsError, match=f"argument {parameter.name} of {target.__qualname__}\\b.* cannot"):
                target(**others | {parameter.name: value})

    record(program)


@pytest.mark.parametrize("example", EXAMPLES)
def test_outputs_declare_the_same_objects_as_their_values(run: Run, example: Any) -> None:
    plain = run(example, unchanged)
    secret = run(example, lambda _, value: each_item(lambda item: Output.secret(from_engine(item)), value))
    assert objects(secret) == objects(plain)
    assert objects(run(example, functools.partial(whole, from_engine))) == objects(plain)
    for resource in secret.resources:
        texts = (resource.urn, *list_plain_texts(resource.inputs, resource.secrets))
        assert [text for text in texts if MARK in text] == [], resource.urn
    assert run(example, functools.partial(whole, unknown)).by_urn.keys() == secret.by_urn.keys()


def only(chosen: str, wrap: Callable[[Any], Any]) -> Replace:
    return lambda name, value: whole(wrap, name, value) if name == chosen else value


def invalid(value: Any) -> Any:
    return each_item(lambda item: -98765 if isinstance(item, int) else "98765 Is\tinvalid", value)


def find_error(run: Run, example: Any, replace: Replace) -> str:
    try:
        run(example, replace)
    except SettingsError as error:
        return str(error)
    return ""


@pytest.mark.long
@pytest.mark.parametrize("example", EXAMPLES)
def test_each_output_is_used_and_validated_like_its_value(run: Run, used: dict[Any, set[str]], example: Any) -> None:
    plain = objects(run(example, unchanged))
    for name in sorted(used[example]):
        assert objects(run(example, only(name, from_engine))) == plain, name
        if expected := find_error(run, example, only(name, invalid)):
            error = find_error(run, example, only(name, lambda value: Output.secret(invalid(value))))
            assert "98765" not in error, name
            if "routing mistake" in expected:
                # The routing model reads no secret, because its findings repeat values.
                error = find_error(run, example, only(name, lambda value: from_engine(invalid(value))))
            assert error.split()[:1] == expected.split()[:1], name


@pytest.mark.parametrize(
    ("host", "message"),
    [
        (lambda: Output.secret("Confidential"), r"Web's host must be .* \(got '\[secret\]'\)"),
        (lambda: Output.from_input(None), "host of Web is an Output without a value"),
        (lambda: Output.from_input(""), "host of Web is an Output without a value"),
        (lambda: Output.from_input(["a"]), "host of Web needs a string, but its Output has the type list"),
    ],
)
def test_invalid_output_is_reported_beside_an_unknown_one(host: Callable[[], Any], message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        record(lambda: eco2.Web(host=host(), health_path=unknown("/")))


def test_invalid_output_reaches_no_consumer() -> None:
    seen: list[str] = []
    with pytest.raises(SettingsError):
        record(lambda: eco2.Web(host=Output.from_input("Invalid")).host.apply(seen.append))
    assert seen == []


def test_numeric_output_becomes_a_variable() -> None:
    stack = record(lambda: plain_app(secret_env={"PORT": pulumi.Output.from_input(5432.0)}))
    assert stack.one("Secret", "shop-worker-default").inputs["data"]["PORT"] == "NTQzMg=="


def test_placement_passes_outputs_to_the_provider() -> None:
    def program() -> None:
        parts: Any = {"tolerations": [{"key": from_engine("gpu")}], "affinity": from_engine({"podAffinity": {}})}
        plain_app(pod=eco2.Pod(**parts))

    pod = record(program).one("Deployment", "shop-worker-default").inputs["spec"]["template"]["spec"]
    assert (pod["tolerations"], pod["affinity"]) == ([{"key": "gpu"}], {"podAffinity": {}})


@pytest.mark.parametrize("image", [lambda: Output.secret("hidden:latest"), lambda: Output.from_input("shop")])
def test_image_output_without_a_fixed_version_is_refused(image: Callable[[], Any]) -> None:
    with pytest.raises(SettingsError, match="needs a tag other than latest") as refusal:
        record(lambda: plain_app(image=image()))
    assert "hidden" not in str(refusal.value)


def test_image_may_be_the_placeholder_of_an_offline_preview() -> None:
    stack = record(lambda: plain_app(image=Output.from_input("unknown-0123456789ab")))
    assert stack.one("Deployment", "shop-worker-default")


def test_unusual_bucket_url_only_gets_a_warning(monkeypatch: pytest.MonkeyPatch) -> None:
    warnings: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", lambda message, *_: warnings.append(message))
    record(lambda: eco2.Bucket(url=Output.secret("s3://hidden/team+shop")))
    assert "url has unusual characters" in str(warnings)
    assert "hidden" not in str(warnings)


@pytest.mark.parametrize(
    ("variables", "message"),
    [
        (lambda: {"KEY": f"{Output.secret('a')}"}, "contains an Output that was formatted"),
        (lambda: {"KEY": f"{Output.secret('a')!r}"}, "contains an Output that was formatted"),
        (lambda: {"KEY": Output.secret(f"{Output.secret('a')}")}, "contains an Output that was formatted"),
        (lambda: {"KEY": Output.from_input(None)}, "is an Output without a value"),
        (lambda: Output.from_input({"KEY": None}), "is an Output without a value"),
    ],
)
def test_variable_that_would_lose_its_value_is_refused(
    variables: Callable[[], Any], message: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("PULUMI_ERROR_OUTPUT_STRING")
    with pytest.raises(SettingsError, match=f"secret_env of CeleryApp, at the key 'KEY', {message}"):
        record(lambda: plain_app(secret_env=variables()))


def test_image_output_with_a_broken_digest_is_refused() -> None:
    with pytest.raises(SettingsError, match="needs a whole digest"):
        record(lambda: plain_app(image=Output.from_input("shop@sha256:12")))
