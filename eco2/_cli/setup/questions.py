"""Collects the settings that only the user knows, from options or by prompting."""

import json
import os
import secrets
import urllib.request
from collections.abc import Iterator
from dataclasses import replace
from http.client import HTTPException
from urllib.parse import urlsplit

from eco2._base.console import replace_control_characters, say
from eco2._base.errors import CliError
from eco2._cli.asking import Prompter, read_file_or_stdin
from eco2._cli.images.registry import Reference
from eco2._cli.preflight.access import CLUSTER_IP, SERVICE_TYPE, is_private
from eco2._cli.preflight.settings import can_use_aws_backups, is_production
from eco2._cli.setup import options as flags
from eco2._cli.setup.options import NONE, SetupOptions
from eco2._cli.setup.plan import SetupPlan
from eco2._cli.stack import Stack
from eco2._project.stack_file import (
    BACKUP_SECRETS,
    MODEL_KEY,
    PASSWORDS,
    RECEIVERS,
    WEBHOOK_SECRET,
    qualify_setting_key,
)
from infra.config.checks import check_api_key
from infra.config.settings import config_keys
from infra.library.engine.checks import check_image
from infra.library.kubernetes.flows import SERVICE_HOST
from infra.library.settings.unread_settings import suggest_setting

_SECRETS = (*PASSWORDS, MODEL_KEY, *BACKUP_SECRETS, *RECEIVERS.values(), WEBHOOK_SECRET, "secretKey", "token")
_ECO2_OPTION_PREFIXES = ("model", "issuer", "audience", "jwks", "certificate", "api_url", "backup", "alerts")
"""Prefixes of the options that apply only to Eco²'s own stack."""
_MAX_DOCUMENT_BYTES = 1024 * 1024


def ask_program(stack: Stack, options: SetupOptions) -> Stack:
    """Returns the stack with what its program declares if the options' settings apply. Raises ``CliError``."""
    asked = stack.with_settings({key: value for key, value, _ in _settings_from_options(stack, options)}).with_program()
    if asked.declarations.is_invalid and not (options.force or options.dry_run):
        raise CliError(f"{asked.declarations.error}\nFix the program and run setup again, or add --force.")
    return replace(asked, config=stack.config)


def plan_option_settings(plan: SetupPlan, options: SetupOptions) -> None:
    """Adds the options that directly set a setting to the plan. Raises ``CliError`` and ``SettingsError``."""
    stack = plan.before
    if not stack.is_eco2:
        for name in (name for name, value in vars(options).items() if value and name.startswith(_ECO2_OPTION_PREFIXES)):
            raise CliError(
                stack.declarations.error
                or f"--{name.replace('_', '-')} applies only to Eco²'s own stack, not to this project's program."
            )
    for key, value, flag in _settings_from_options(stack, options):
        if value and (key.endswith("Image") or key == stack.image_key):
            check_image(flag, value)
            Reference.parse(value)
        plan.choose_setting(key, value, flag)


def _settings_from_options(stack: Stack, options: SetupOptions) -> Iterator[tuple[str, str, str]]:
    named = (
        ("storageClass", options.storage_class, "--storage-class"),
        (stack.image_key or "appImage", options.app_image, "--app-image"),
        ("modelImage", options.model_image, "--model-image"),
        ("model", options.model, "--model"),
        ("modelBaseUrl", options.model_url, "--model-url"),
    )
    yield from (row for row in named if row[1])
    for flag, texts in (("--set", options.set), ("--image", options.image)):
        for text in texts:
            name, equals, value = text.partition("=")
            if not name or not equals:
                raise CliError(f"{flag} takes SETTING=VALUE.")
            key = _resolve_key(stack, name, f"{flag} {name}")
            if flag == "--image" and not (key.endswith("Image") or key == stack.image_key):
                raise CliError(f"--image {name}: this setting is not an image. Use --set.")
            yield key, value, f"{flag} {name}"


def _resolve_key(stack: Stack, name: str, flag: str) -> str:
    """Returns a setting's full key. Raises ``CliError`` for secrets, and for unknown keys, which Pulumi ignores."""
    if stack.image_key and name == stack.image_key.partition(":")[2]:
        return stack.image_key
    key = qualify_setting_key(name)
    known = config_keys()
    namespace, _, short = key.partition(":")
    by_hand = f"pulumi config set --stack {stack.name}"
    if short in _SECRETS:
        raise CliError(
            f"{flag}: secrets are not accepted on the command line, where others can read them. Run: {by_hand} "
            f"--secret {key}"
        )
    if namespace == "eco2" and short not in known:
        raise CliError(f"{flag}: there is no such setting.{suggest_setting(short)}")
    if namespace == "eco2" and known[short] not in (str, int, bool):
        raise CliError(f"{flag}: this setting is an object. Run: {by_hand} --path {key}.PART VALUE")
    return key


class Questions:
    """Asks for the settings that the stack lacks. The methods raise ``CliError`` and ``SettingsError``."""

    def __init__(self, plan: SetupPlan, options: SetupOptions, prompter: Prompter, *, is_local: bool) -> None:
        self._plan = plan
        self._options = options
        self._prompter = prompter
        self._is_local = is_local

    def ask_questions(self) -> None:
        if not self._plan.before.is_eco2:
            return
        for key in PASSWORDS:
            self._plan.set_secret_if_missing(key, secrets.token_hex(24))
        self._ask_model()
        self._ask_issuer()
        self._ask_certificate()
        self._ask_backups()
        self._ask_alerts()

    def _is_due(self, *keys: str) -> bool:
        """Returns whether to ask. Only new production stacks are asked; the checks report what a deployed one lacks."""
        stack = self._plan.stack
        return is_production(stack) and not stack.is_deployed and not any(map(stack.is_chosen, keys))

    def _ask_setting(self, key: str, given: str, flag: str, question: str, *, is_due: bool) -> None:
        """An empty value records the answer "none", so that the question is not asked again."""
        if answer := given or (self._prompter.ask_text(question, f"{flag} …|{NONE}", default=NONE) if is_due else ""):
            self._plan.choose_setting(key, "" if answer == NONE else answer, flag)

    def _ask_model(self) -> None:
        plan = self._plan
        options = self._options
        is_external = options.model_key_file or any(map(plan.stack.is_chosen, (MODEL_KEY, "modelBaseUrl")))
        if (options.model_image or self._is_local) and not plan.stack.is_chosen("model") and not is_external:
            plan.choose_setting("model", "builtin", "--model")
        if not plan.stack.is_chosen("model") and not is_external:
            question = (
                "Which model should the stack use: the built-in one (CPU only), or an external one with an API key?"
            )
            if not (kind := self._prompter.ask_text(question, "--model builtin|external", choices=flags.MODELS)):
                return
            plan.choose_setting("model", kind, "--model")
            if kind == "external":
                url = self._prompter.ask_text(
                    "What is its base URL?", "--model-url", default=plan.stack.get("modelBaseUrl")
                )
                plan.choose_setting("modelBaseUrl", url, "--model-url")
        if plan.stack.get("model") != "external":
            if options.model_url or options.model_key_file:
                raise CliError(
                    "--model-url and --model-key-file need an external model, but the stack uses the built-in one."
                )
        elif not plan.stack.is_chosen(MODEL_KEY):
            question = "What is the model's API key (any word, if it needs none)?"
            self._ask_secret_key(
                MODEL_KEY, question, flags.MODEL_KEY_VARIABLE, "--model-key-file", options.model_key_file
            )
        elif options.model_key_file:
            command = f"pulumi config set --stack {plan.stack.name} --secret eco2:{MODEL_KEY}"
            say(f"The stack already has an API key for the model. To replace it, run: {command}")

    def _ask_secret_key(self, key: str, question: str, variable: str, flag: str = "", file: str = "") -> None:
        if value := read_file_or_stdin(file, flag) if file else self._prompter.ask_secret(question, variable, flag):
            check_api_key(key, value)
            self._plan.set_secret_if_missing(key, value)

    def _ask_issuer(self) -> None:
        plan = self._plan
        options = self._options
        question = "What is the issuer URL (`iss` claim) of your identity provider?"
        is_due = self._is_due("authIssuer", "gatewayNamespace")
        self._ask_setting("authIssuer", options.issuer, "--issuer", question, is_due=is_due)
        if options.audience:
            plan.choose_setting("authAudience", options.audience, "--audience")
        if options.jwks_uri:
            plan.choose_setting("authJwksUri", options.jwks_uri, "--jwks-uri")
        if options.jwks_file:
            plan.choose_setting(
                "authJwks", _compact_json(read_file_or_stdin(options.jwks_file, "--jwks-file")), "--jwks-file"
            )
        if not (issuer := plan.stack.get("authIssuer")):
            return
        has_keys = plan.stack.has_setting("authJwksUri") or plan.stack.has_setting("authJwks")
        if issuer == options.issuer and "://" not in issuer and not has_keys:
            raise CliError(
                f"--issuer takes a URL or `{NONE}` (got {issuer!r}). If your tokens' `iss` is not a URL, also pass "
                "--jwks-uri or --jwks-file."
            )
        if not plan.stack.has_setting("authAudience") and (
            name := self._prompter.ask_text("What is the tokens' audience (`aud` claim)?", "--audience")
        ):
            plan.choose_setting("authAudience", name, "--audience")
        if not has_keys:
            question = f"The keys of {issuer} could not be discovered. What is its JWKS URL?"
            if address := discover_jwks_url(issuer) or self._prompter.ask_text(question, "--jwks-uri or --jwks-file"):
                plan.choose_setting("authJwksUri", address, "--jwks-uri")

    def _prompt_for_certificate(self) -> str:
        """A new stack can use only an ARN, which needs a load balancer. A Secret needs the stack's namespace."""
        stack = self._plan.stack
        may_open = stack.has_setting("authIssuer") and stack.get(SERVICE_TYPE) != CLUSTER_IP
        if not stack.has_setting("awsClusterName") or (is_private(stack) and not may_open):
            return NONE
        question = "What is the ARN of the API's certificate in AWS Certificate Manager?"
        if is_private(stack):
            question += f" It adds a public load balancer. With `{NONE}`, the API stays private."
        return self._prompter.ask_text(question, f"--certificate …|{NONE}", default=NONE)

    def _ask_certificate(self) -> None:
        plan = self._plan
        given = self._options.certificate
        if not given and self._is_due("apiCertificateArn", "gatewayTlsSecret", "gatewayNamespace"):
            given = self._prompt_for_certificate()
        key = "apiCertificateArn" if given == NONE or given.startswith("arn:") else "gatewayTlsSecret"
        self._ask_setting(key, given, "--certificate", "", is_due=False)
        is_due = given not in ("", NONE) and not plan.stack.is_chosen("apiUrl")
        question = "What is the API's public URL? Its hostname must match the certificate."
        self._ask_setting("apiUrl", self._options.api_url, "--api-url", question, is_due=is_due)

    def _ask_backups(self) -> None:
        plan = self._plan
        options = self._options
        if options.backup_url == NONE and plan.stack.is_on("awsBackups"):
            plan.choose_setting("awsBackups", "false", "--backup-url")
        if self._wants_aws_backups():
            plan.choose_setting("awsBackups", "true", "--backup-url")
        is_possible = plan.stack.is_on("highAvailability") and not plan.stack.has_setting("postgresHost")
        is_due = is_possible and self._is_due("backupUrl", "rdsInstanceClass") and not plan.stack.is_on("awsBackups")
        question = "Where should PostgreSQL's backups go (s3://BUCKET/PATH, in an existing bucket)?"
        self._ask_setting("backupUrl", options.backup_url, "--backup-url", question, is_due=is_due)
        is_typed = is_due and not options.backup_url and plan.stack.has_setting("backupUrl")
        question = "What is the S3 endpoint URL (none for Amazon S3)?"
        is_due = is_typed and not plan.stack.is_chosen("backupEndpoint")
        self._ask_setting("backupEndpoint", options.backup_endpoint, "--backup-endpoint", question, is_due=is_due)
        self._ask_setting("backupRoleArn", options.backup_role, "--backup-role", "", is_due=False)
        has_role = plan.stack.has_setting("backupRoleArn") or plan.stack.is_on("awsBackups")
        if plan.stack.has_setting("backupUrl") and not plan.before.has_setting("backupUrl") and not has_role:
            questions = ("What is the ID of the bucket's access key?", "What is its secret key?")
            for key, question, variable in zip(BACKUP_SECRETS, questions, flags.BACKUP_VARIABLES, strict=True):
                if not plan.stack.has_setting(key):
                    self._ask_secret_key(key, question, variable)

    def _wants_aws_backups(self) -> bool:
        """A new stack on EKS creates its own role, unless the user has chosen another way or no backups."""
        stack = self._plan.stack
        options = self._options
        has_keys = any(os.environ.get(variable) for variable in flags.BACKUP_VARIABLES)
        if has_keys or options.backup_endpoint or options.backup_role or options.backup_url == NONE:
            return False
        is_wanted = bool(options.backup_url) or stack.has_setting("backupUrl") or self._is_due("backupUrl")
        return is_wanted and can_use_aws_backups(stack) and not stack.is_deployed and not stack.is_chosen("awsBackups")

    def _ask_alerts(self) -> None:
        plan = self._plan
        kind = self._options.alerts
        if not kind and plan.stack.is_on("monitoringOperator") and self._is_due(*RECEIVERS.values()):
            flag = f"--alerts {'|'.join(flags.ALERTS)}"
            kind = self._prompter.ask_text("Where should alerts be sent?", flag, default=NONE, choices=flags.ALERTS)
        if kind == NONE:
            if not any(map(plan.stack.is_chosen, RECEIVERS.values())):
                plan.choose_setting(RECEIVERS["webhook"], "", "--alerts")
        elif kind and not plan.stack.has_setting(RECEIVERS[kind]):
            self._set_receiver(RECEIVERS[kind])

    def _set_receiver(self, key: str) -> None:
        """Sets the receiver's URL, and opens its port and namespace. By default, only public port 443 is allowed."""
        if not (url := self._prompter.ask_secret("What is the receiver's URL?", flags.ALERT_URL_VARIABLE)):
            return
        try:
            parts = urlsplit(url)
            port = parts.port or {"http": 80, "https": 443}[parts.scheme]
        except (KeyError, ValueError):
            raise CliError("The alert receiver's URL must begin with https:// or http://.") from None
        self._plan.set_secret_if_missing(key, url)
        service = SERVICE_HOST.fullmatch(parts.hostname or "")
        needed = {"alertReceiverPorts": str(port), "alertReceiverNamespace": service["namespace"] if service else ""}
        for name, value in needed.items():
            if value != self._plan.stack.get(name) and not self._plan.stack.is_chosen(name):
                self._plan.choose_setting(name, value, "--alerts")


def _compact_json(document: str) -> str:
    try:
        return json.dumps(json.loads(document), separators=(",", ":"))
    except ValueError as error:
        raise CliError(f"The file passed to --jwks-file is not valid JSON: {error}.") from None


def discover_jwks_url(issuer: str) -> str:
    """Returns the JWKS URL from OpenID Connect Discovery, or "". Raises ``CliError`` if the issuer differs."""
    if not issuer.startswith("https://"):
        return ""
    try:
        with urllib.request.urlopen(f"{issuer.rstrip('/')}/.well-known/openid-configuration", timeout=10) as answer:
            document = json.loads(answer.read(_MAX_DOCUMENT_BYTES))
        reported_issuer = str(document["issuer"])
        address = str(document["jwks_uri"])
    except (OSError, HTTPException, ValueError, LookupError, TypeError):
        return ""
    if reported_issuer != issuer:
        raise CliError(
            replace_control_characters(
                f"{issuer} issues tokens with the `iss` {reported_issuer}. Pass that value to --issuer."
            )
        )
    return address
