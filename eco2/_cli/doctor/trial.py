"""Sends a test scan through a deployed stack, and reports its result or the step at which it stopped."""

import json
import os
import shlex
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit

import httpx

from eco2._base.errors import CliError
from eco2._base.paths import Checkout
from eco2._cli.doctor.remedies import update_command
from eco2._cli.findings import Finding, failed_finding, ok_finding, quote_message, warning_finding
from eco2._cli.port_forward import forward_port
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient, ClusterError, Object

SUBJECT = "scan"
USER = "eco2-doctor"
"""The user ID of the scan if the stack does not check tokens."""
PHOTO = Checkout.locate_current().root / "examples" / "photos" / "cup.jpg"
"""This item has a disposal rule, so the scan makes both model calls. It earns no character."""
SCAN_SECONDS = 120
"""This exceeds the total time of all connection attempts to an unreachable model."""

_POLL_SECONDS = 0.5
_LOG_POLL_SECONDS = 5
"""The interval between log reads while the scan waits for the model."""
_ANSWER_SECONDS = 30
_PHOTO_BYTES = 10 * 1024 * 1024
STEPS = {"scan": "vision", "analyze": "rule", "answer": "answer"}

REFUSES, ANSWERS_AGAIN = "cannot be used, and its scans wait: ", "answers again"
"""Parts of the messages that scan-worker logs when the model starts and stops refusing all calls."""
MODEL_REMEDIES = {
    "the API key is not valid": "Correct eco2:modelApiKey.",
    "no credit left": "Add credit at the provider.",
    "may not use this model": "Check eco2:modelApiKey, eco2:modelVision and eco2:modelAnswer.",
    "the base URL or the model's name is wrong": "Check eco2:modelBaseUrl, eco2:modelVision and eco2:modelAnswer.",
    "does not support pictures": "Choose another model in eco2:modelVision and eco2:modelAnswer.",
}
"""Maps a phrase in scan-worker's log to the suggested fix."""
NO_CONNECTION = ("the call failed", "no answer within")
_API_REMEDIES = {
    "unauthorized": "Set the environment variable TOKEN to a valid access token from eco2:authIssuer.",
    "forbidden": "The token's audience must match eco2:authAudience.",
    "keys-unavailable": "Check eco2:authJwksUri, eco2:authJwksCidrs and eco2:authJwksPodPort.",
    "redis-unavailable": "Check that Redis is running and that DNS works (eco2:dnsPods, eco2:dnsCidrs).",
}


@dataclass(frozen=True, kw_only=True)
class ScanRequest:
    """The photo to send, and the address and token to use."""

    photo: bytes = field(repr=False)
    url: str
    """If this is empty, doctor uses a kubectl port-forward."""
    token: str = field(repr=False)


def build_scan_request(photo: Path | None, url: str | None) -> ScanRequest:
    """Builds the order from the options and the environment variable TOKEN. Raises ``CliError``."""
    token = os.environ.get("TOKEN", "").strip().removeprefix("Bearer ")
    if not (token.isascii() and token.isprintable()):
        raise CliError("TOKEN contains non-ASCII or control characters. Set it to the access token only")
    if url and not _is_address(url):
        raise CliError("--url must be an HTTP or HTTPS URL without credentials, such as https://api.example.com")
    file = (photo or PHOTO).expanduser()
    try:
        with file.open("rb") as source:
            content = source.read(_PHOTO_BYTES + 1)
    except OSError as error:
        raise CliError(f"the photo {file} cannot be read: {error.strerror}") from None
    if len(content) > _PHOTO_BYTES:
        raise CliError(f"the photo {file} is larger than 10 MB. Choose a smaller one")
    return ScanRequest(photo=content, url=url or "", token=token)


def _is_address(url: str) -> bool:
    with suppress(httpx.InvalidURL):
        parts = httpx.URL(url)
        return parts.scheme in ("http", "https") and bool(parts.host) and not parts.userinfo
    return False


class _ApiError(Exception):
    """The API has returned an error or an unexpected response."""


@dataclass(frozen=True)
class TrialScan:
    stack: Stack
    cluster: ClusterClient
    order: ScanRequest
    seconds: float = SCAN_SECONDS

    def skip_warning(self) -> Finding | None:
        """Returns a warning if no scan can be sent, or else None."""
        if self.stack.has_setting("authIssuer") and not self.order.token:
            text = "No scan was sent, because the stack checks tokens. Set the variable TOKEN to an access token."
            return warning_finding(SUBJECT, text)
        return None

    def run(self) -> Finding:
        try:
            with self._open_api_client() as client:
                accepted = _read_response_json(
                    client.post("classify/async", files={"image": ("photo", self.order.photo)})
                )
                return self._poll_scan(client, str(accepted["task_id"]))
        except _ApiError as refusal:
            return failed_finding(SUBJECT, str(refusal))
        except httpx.HTTPError as error:
            target = self.order.url or "the forwarded port"
            return failed_finding(
                SUBJECT, f"The API does not answer at {target}: {quote_message(str(error) or repr(error))}"
            )
        except ClusterError as error:
            return failed_finding(SUBJECT, f"The API cannot be reached. {error} Pass its address with --url.")

    @contextmanager
    def _open_api_client(self) -> Iterator[httpx.Client]:
        # TOKEN may be meant for another service, so send it only to a stack that checks tokens.
        has_token = self.order.token and (
            self.stack.has_setting("authIssuer") or self.stack.has_setting("gatewayNamespace")
        )
        user = {"Authorization": f"Bearer {self.order.token}"} if has_token else {}
        with (
            self._open_api_url() as url,
            httpx.Client(
                base_url=url,
                headers={"X-User-ID": USER, **user},
                timeout=_ANSWER_SECONDS,
                # kubectl has verified the cluster, and the API's certificate cannot match the forwarded address.
                verify=bool(self.order.url),
                trust_env=urlsplit(url).hostname not in ("localhost", "127.0.0.1", "::1"),
            ) as client,
        ):
            yield client

    @contextmanager
    def _open_api_url(self) -> Iterator[str]:
        if self.order.url:
            yield self.order.url
            return
        if (service := self.cluster.get("service", "scan-api", "scan")) is None:
            raise _ApiError(f"The Service scan/scan-api is missing. Run: {update_command(self.stack, refresh=True)}")
        # If the load balancer terminates TLS, the Service's port 443 targets plain HTTP.
        scheme = "https" if service["spec"]["ports"][0].get("targetPort") == "https" else "http"
        with forward_port(self.cluster, service) as address:
            yield f"{scheme}://{address}"

    def _poll_scan(self, client: httpx.Client, task_id: str) -> Finding:
        started = next_look = time.monotonic()
        while True:
            status = _read_response_json(client.get(f"task/{task_id}/status"))
            elapsed = time.monotonic() - started
            result = status.get("result") or {}
            if result and result["reward"]["status"] != "pending":
                return ok_finding(SUBJECT, f"The test scan and its reward decision completed in {elapsed:.1f} s.")
            if status["status"] == "failed":
                return self._build_failure_finding(task_id, status)
            if status.get("waiting") and time.monotonic() >= next_look:
                if refusal := self._find_model_refusal():
                    return self._build_step_finding(
                        status, "waits", f"The model refuses all calls: {quote_message(refusal)}", refusal
                    )
                next_look = time.monotonic() + _LOG_POLL_SECONDS
            if elapsed > self.seconds:
                return self._build_stall_finding(task_id, status)
            time.sleep(_POLL_SECONDS)

    def _build_failure_finding(self, task_id: str, status: Object) -> Finding:
        code = status["error"]["code"]
        logged = self._find_logged_error(task_id)
        verb = f"failed with {code}"
        if code == "model_rejected":
            return self._build_step_finding(status, verb, "The model refuses the photo. Try another one with --photo.")
        return self._build_step_finding(status, verb, _quote_worker_log(logged), logged)

    def _build_stall_finding(self, task_id: str, status: Object) -> Finding:
        within = f"within {self.seconds:g} s"
        if status["status"] == "completed":
            text = f"The scan was answered, but its reward was not decided {within}. Check Character and PostgreSQL."
            logged = _quote_worker_log(self._find_logged_error(task_id, "reward-worker"))
            return failed_finding(SUBJECT, f"{text} {logged}".rstrip(), command=_logs_command("reward-worker"))
        if status["status"] == "queued":
            text = (
                f"The scan was accepted, but no worker started it {within}. The API may be unable to reach the "
                "broker, or the queue may have a backlog."
            )
            return failed_finding(SUBJECT, text, command=_logs_command("scan-api"))
        logged = self._find_logged_error(task_id)
        reason = (
            "The model is busy or cannot be reached, so the worker will retry later."
            if status.get("waiting")
            else _quote_worker_log(logged)
        )
        return self._build_step_finding(status, f"made no progress {within}", reason, logged)

    def _build_step_finding(self, status: Object, verb: str, reason: str, logged: str = "") -> Finding:
        """Returns the finding for a scan that stopped at a step. ``logged`` is scan-worker's log message."""
        remedy = next((remedy for phrase, remedy in MODEL_REMEDIES.items() if phrase in logged), "")
        if any(phrase in logged for phrase in NO_CONNECTION):
            external = "Check eco2:modelBaseUrl, and that eco2:modelCidrs and eco2:modelPodPort allow the connection."
            remedy = "Check the pods of scan/builtin-model." if self.stack.get("model") == "builtin" else external
        command = _logs_command("scan-worker")
        if remedy == MODEL_REMEDIES["the API key is not valid"]:
            secret = f"pulumi config set --stack {shlex.quote(self.stack.name)} --secret eco2:modelApiKey"
            command = f"{secret} && {update_command(self.stack)}"
        step = STEPS.get(status["step"], status["step"])
        text = " ".join(filter(None, (f"At the {step} step, the scan {verb}.", reason, remedy)))
        return failed_finding(SUBJECT, text, command=command)

    def _find_model_refusal(self) -> str:
        """Returns why the model refuses all calls, or "". A worker logs the reason once, not for each scan."""
        messages = (entry["message"] for entry in self._read_worker_log("scan-worker"))
        last = next((message for message in messages if REFUSES in message or message.endswith(ANSWERS_AGAIN)), "")
        return last.partition(REFUSES)[2]

    def _find_logged_error(self, task_id: str, worker: str = "scan-worker") -> str:
        # Workers log the first eight characters of the ID.
        scan_entries = (entry for entry in self._read_worker_log(worker) if entry.get("task_id") == task_id[:8])
        return next((entry["message"] for entry in scan_entries if entry.get("level") in ("WARNING", "ERROR")), "")

    def _read_worker_log(self, worker: str) -> list[Object]:
        """Returns the latest log entries of the worker's pods, newest first. It is empty if they are unreadable."""
        entries = []
        with suppress(ClusterError):
            for line in self.cluster.run(*_logs_command(worker, 2000).split()[1:]).splitlines():
                with suppress(ValueError):
                    entries.append(json.loads(line))
        complete = (entry for entry in entries if isinstance(entry, dict) and {"time", "message"} <= entry.keys())
        return sorted(complete, key=lambda entry: entry["time"], reverse=True)


def _logs_command(component: str, lines: int = 100) -> str:
    return f"kubectl -n scan logs -l app.kubernetes.io/component={component} --tail={lines}"


def _quote_worker_log(logged: str) -> str:
    if any(phrase in logged for phrase in NO_CONNECTION):
        return f"The model cannot be reached, or does not answer: {quote_message(logged)}"
    return f"The worker logged: {quote_message(logged)}" if logged else ""


def _read_response_json(response: httpx.Response) -> Object:
    """Returns the body of a successful API response. Raises ``_ApiError``."""
    try:
        document = response.json()
    except ValueError:
        document = None
    match document:
        case {"task_id": str(), "status_url": _} | {"task_id": str(), "status": _, "step": _} if response.is_success:
            return dict(document)
        case {"type": str(kind), "detail": str(detail)}:
            remedy = _API_REMEDIES.get(kind.rpartition(":")[2], "")
            raise _ApiError(f"The API answers {response.status_code}: {quote_message(detail)} {remedy}".rstrip())
    raise _ApiError(
        f"{response.url} answers {response.status_code} with a body that is not from Eco²'s API. Check the address."
    )
