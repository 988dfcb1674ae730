"""Checks the stack's settings, its secrets, and its readiness for production."""

from collections.abc import Iterator

from eco2._cli import program
from eco2._cli.findings import Finding, failed_finding, ok_finding, set_command, warning_finding
from eco2._cli.preflight.access import check_access, check_kept_load_balancer, is_private
from eco2._cli.preflight.nodes import find_application_nodes
from eco2._cli.preflight.platforms import has_node_autoscaler, is_autopilot
from eco2._cli.preflight.replicas import REPLICAS_OF_STORES
from eco2._cli.stack import Stack
from eco2._engine.kubectl import ClusterClient
from eco2._project.stack_file import BACKUP_SECRETS, MODEL_KEY, PASSWORDS
from infra.library.engine.errors import SettingsError
from infra.library.settings.cluster import LIBRARY_SETTINGS
from infra.library.settings.keys import declarations
from infra.library.settings.unread_settings import list_unread_settings

_DAILY_LIMIT = {"userScansPerDay": "200"}


def is_production(stack: Stack) -> bool:
    return stack.is_eco2 and stack.is_on("production")


def check_settings(stack: Stack) -> Iterator[Finding]:
    read_names = declarations() if stack.is_eco2 else LIBRARY_SETTINGS
    chosen = stack.read_chosen_settings()
    unread = list(list_unread_settings(stack.folder, stack.name, chosen, stack.config, read_names))
    yield from (failed_finding("settings", error) for error in unread)
    if stack.is_eco2:
        try:
            program.load_settings(stack)
            check_kept_load_balancer(stack)
        except SettingsError as error:
            yield failed_finding("settings", str(error))
        else:
            if not unread:
                yield ok_finding("settings", "The settings are valid.")


def check_secrets(stack: Stack) -> Iterator[Finding]:
    if not stack.is_eco2:
        return
    needed = (*PASSWORDS, *([MODEL_KEY] if stack.get("model") == "external" else []))
    missing = [key for key in needed if not stack.is_chosen(key)]
    plain = [key for key in PASSWORDS if stack.is_chosen(key) and stack.get(key)]
    by_hand = f"pulumi config set --stack {stack.name} --secret eco2:"
    if stack.is_deployed and (lost := [key for key in missing if key in PASSWORDS]):
        text = f"The stack is deployed, but its file lacks {', '.join(lost)}. Set the values that it was deployed with."
        yield failed_finding("secrets", text, command=by_hand + lost[0])
    elif missing:
        yield failed_finding(
            "secrets", f"The stack lacks {', '.join(missing)}.", command=f"eco2 setup --stack {stack.name}"
        )
    elif plain:
        yield failed_finding(
            "secrets", f"The stack's file has {', '.join(plain)} in plain text.", command=by_hand + plain[0]
        )
    else:
        yield ok_finding("secrets", f"{', '.join(needed)} are set.")


def check_api(stack: Stack) -> Iterator[Finding]:
    """Checks the API of a production stack, and of any other that has a load balancer."""
    if not stack.is_eco2 or (is_private(stack) and not is_production(stack)):
        return
    settings = program.load_settings(stack)
    if settings.own_gateway is None:
        text = (
            f"Eco² cannot tell whether the gateway in {stack.get('gatewayNamespace')} checks tokens and serves HTTPS. "
            "scan-api trusts the X-User-ID header from every pod in that namespace."
        )
        yield warning_finding("api", text)
        return
    yield from check_access(stack)
    if not settings.has_tls:
        command = f"eco2 setup --stack {stack.name} --certificate {'SECRET' if is_private(stack) else 'ARN_OR_SECRET'}"
        yield warning_finding("certificate", "The API serves plain HTTP.", command=command)
    elif stack.has_setting("apiCertificateArn"):
        yield ok_finding("certificate", "The stack gives the load balancer a certificate for HTTPS.")


def check_production(stack: Stack) -> Iterator[Finding]:
    if not is_production(stack):
        return
    settings = program.load_settings(stack)
    setup = f"eco2 setup --stack {stack.name}"
    if stack.is_chosen("userScansPerDay"):
        open_scans = settings.api.user_open_scans or "unlimited"
        daily_scans = settings.api.user_scans_per_day or "unlimited"
        yield ok_finding("user limits", f"userOpenScans is {open_scans} and userScansPerDay is {daily_scans}.")
    else:
        yield warning_finding("user limits", "Users have no daily limit of scans.", _DAILY_LIMIT)
    yield from _check_backups(stack, has_own_postgres=settings.has_own_postgres)
    if settings.alerting.receivers is not None:
        yield ok_finding("alerts", "Alerts have a receiver. No test alert is sent.")
    elif settings.monitoring.operator:
        yield warning_finding("alerts", "Alerts have no receiver.", command=f"{setup} --alerts slack")
    else:
        text = "Eco² cannot tell whether the cluster's Prometheus sends alerts to anybody. Check its Alertmanager."
        yield warning_finding("alerts", text)


def can_use_aws_backups(stack: Stack) -> bool:
    """Whether the stack could create the role for its backups, and has no other credentials or S3 service."""
    others = ("postgresHost", "rdsInstanceClass", "backupRoleArn", "backupEndpoint", *BACKUP_SECRETS)
    return (
        stack.has_setting("awsClusterName")
        and stack.is_on("highAvailability")
        and not any(map(stack.has_setting, others))
    )


def _check_backups(stack: Stack, *, has_own_postgres: bool) -> Iterator[Finding]:
    if stack.get("backupRoleArn") and stack.has_setting("backupUrl"):
        return  # check_backup_role reports on these.
    text = "PostgreSQL has no scheduled backups."
    if stack.has_setting("backupUrl") or stack.is_on("awsBackups"):
        bucket = stack.get("backupUrl") or "a bucket that the stack creates"
        yield ok_finding("backups", f"PostgreSQL's backups are configured to go to {bucket}.")
    elif can_use_aws_backups(stack):
        text += " The stack can create a bucket and a role for them: read docs/how-to/aws.md#backups first."
        yield warning_finding("backups", text, command=set_command(stack.name, "awsBackups", "true"))
    elif has_own_postgres:
        command = f"eco2 setup --stack {stack.name} --backup-url s3://BUCKET/PATH"
        yield warning_finding("backups", text, command=command if stack.is_on("highAvailability") else "")
    elif stack.has_setting("postgresHost"):
        yield warning_finding("backups", "Eco² cannot tell whether the PostgreSQL at eco2:postgresHost has backups.")


def check_availability(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    if not is_production(stack):
        return
    subject = "high availability"
    text = "The failure of one node can cause an outage."
    if stack.is_on("highAvailability"):
        yield ok_finding(subject, "High availability is enabled.")
    elif is_autopilot(cluster):
        yield warning_finding(subject, f"{text} GKE Autopilot rejects the pods of eco2:highAvailability.")
    elif stack.is_deployed:
        yield warning_finding(subject, f"{text} docs/how-to/high-availability.md has the steps for a running stack.")
    elif (nodes := len(find_application_nodes(stack, cluster))) < REPLICAS_OF_STORES and not has_node_autoscaler(
        cluster
    ):
        yield warning_finding(
            subject, f"{text} High availability needs {REPLICAS_OF_STORES} nodes; the cluster has {nodes}."
        )
    else:
        yield warning_finding(subject, text, {"highAvailability": "true"})


def check_certificate(stack: Stack, cluster: ClusterClient) -> Iterator[Finding]:
    """Checks the TLS Secret. Without it, the gateway's pods cannot start and the update hangs."""
    if not (name := stack.get("gatewayTlsSecret")):
        return
    if not stack.is_deployed:
        text = (
            f"The Secret {name} belongs in the namespace scan, which the first update creates. Deploy with "
            "--certificate none, create the Secret, and then run setup with its name."
        )
        yield failed_finding("certificate", text)
    elif cluster.run("get", "secrets", name, "--namespace=scan", "--ignore-not-found", "--output=name").strip():
        yield ok_finding("certificate", f"The gateway's Secret {name} exists. Its certificate is not checked.")
    else:
        command = f"kubectl -n scan create secret tls {name} --cert FILE --key FILE"
        yield failed_finding("certificate", f"The namespace scan has no Secret {name}.", command=command)
