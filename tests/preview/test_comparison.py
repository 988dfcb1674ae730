"""Runs `eco2 preview --base` with the real engine on typical pull requests."""

import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from eco2._cli.preview.report import Section
from tests.common.manual import assert_readme_shows
from tests.common.package import UvTool, build_wheel
from tests.common.releases import LAST_RELEASE
from tests.preview.projects import PROD, PROGRAM, REPORTS_WORKER, create_checkout, create_repository
from tests.preview.repository import COMMIT, Repository, section


@pytest.fixture
def shop(tmp_path: Path) -> Repository:
    """The Celery template with a secret of its own."""
    repository = create_repository(tmp_path / "shop", "celery")
    repository.edit(
        PROGRAM, "beat=Beat(),", 'beat=Beat(), secret_env={"KEY": pulumi.Config().require_secret("apiKey")},'
    )
    repository.append("Pulumi.dev.yaml", "  shop:apiKey: {secure: first-ciphertext}")
    repository.shell(COMMIT)
    return repository


@pytest.fixture(scope="module")
def clone(tmp_path_factory: pytest.TempPathFactory) -> Repository:
    return create_checkout(tmp_path_factory.mktemp("checkout"))


@pytest.fixture
def checkout(clone: Repository) -> Iterator[Repository]:
    yield clone
    clone.shell("git checkout --quiet .")


def preview_prod(checkout: Repository, *, fails: bool = False) -> str:
    return checkout.shell("make --old-file=.venv/deployable preview STACK=prod BASE=main", fails=fails)


@pytest.mark.long
def test_misspelt_dead_letter_exchange_is_blocked(checkout: Repository) -> None:
    checkout.edit("app/topology.py", "DeadLetters(exchange=UNROUTED.name)", 'DeadLetters(exchange="unruoted")')
    report = checkout.shell("make --old-file=.venv/deployable preview BASE=main", fails=True)
    assert_readme_shows("make preview BASE=main", report)


@pytest.mark.long
def test_checkout_is_compared_with_a_release_that_needs_other_packages(tmp_path: Path) -> None:
    checkout = create_checkout(tmp_path)
    checkout.shell("git switch --quiet --create release && git rm --quiet -r . && git restore --source=main .gitignore")
    shutil.copytree(LAST_RELEASE.root, checkout.folder, ignore=shutil.ignore_patterns(".*"), dirs_exist_ok=True)
    checkout.append("stacks/requirements.txt", "humanize")
    checkout.shell(f"{COMMIT} && git restore --source=main --staged --worktree .")
    report = checkout.shell("eco2 preview --stack dev --base release")
    assert "stack dev against release" in report


def test_removed_queue_blocks_and_unrelated_resources_are_not_listed(shop: Repository) -> None:
    shop.append("Pulumi.dev.yaml", "  eco2:unprotect: reports")
    shop.shell(COMMIT)
    shop.edit("Pulumi.dev.yaml", "  eco2:unprotect: reports", "")
    shop.edit(PROGRAM, REPORTS_WORKER, "")
    shop.edit(PROGRAM, "replicas=2", "replicas=3")
    before = shop.shell("git status --short && git diff")
    report = shop.shell("eco2 preview --base main", fails=True)
    assert report.startswith("Blocked: stack dev against main")
    assert "delete Queue reports\n" in section(report, Section.DATA_LOSS)
    assert "delete Deployment shop/shop-worker-reports" in section(report, Section.REMOVED)
    assert "spec.replicas: 2 -> 3" in report
    assert not re.search(r"RabbitmqCluster|CustomResourceDefinition|default-password|data.KEY|Errors:|Refused", report)
    assert shop.shell("git status --short && git diff") == before


class TestProject:
    def test_harmless_changes_pass(self, shop: Repository) -> None:
        shop.append(PROGRAM, "# A comment.")
        assert shop.shell("eco2 preview --base main").startswith("No changes")
        shop.edit(PROGRAM, "replicas=2", "replicas=3")
        assert shop.shell("eco2 preview --base main").startswith("OK")

    def test_acknowledged_data_loss_passes_and_is_still_listed(self, shop: Repository) -> None:
        shop.append("Pulumi.dev.yaml", "  eco2:protectData: false")
        shop.shell(COMMIT)
        shop.edit(PROGRAM, "results=RedisResults(high_availability=replicas > 1),", "")
        report = shop.shell("eco2 preview --base main --allow-data-loss")
        assert report.startswith("Review carefully")
        assert "delete StatefulSet" in section(report, Section.DATA_LOSS)

    def test_changed_secret_restarts_pods_and_stays_hidden(self, shop: Repository) -> None:
        shop.edit("Pulumi.dev.yaml", "first-ciphertext", "second-ciphertext")
        report = shop.shell("eco2 preview --base main")
        assert "shop-worker-default" in section(report, Section.RESTARTS)
        assert "data.KEY: the secret value changes" in report
        assert not re.search(r"ciphertext|\w{32}", report)

    @pytest.mark.long
    def test_new_queue_and_exemption_are_listed(self, shop: Repository) -> None:
        shop.edit(PROGRAM, REPORTS_WORKER, REPORTS_WORKER + REPORTS_WORKER.replace("reports", "mail"))
        shop.edit("policies/dev.json", "{", '{"require-probes": {"exempt": {"Deployment shop/shop-beat": "no port"}},')
        report = shop.shell("eco2 preview --base main")
        assert re.search(r"create Queue mail\b", section(report, Section.OTHER))
        assert "exempt Deployment shop/shop-beat from the policy require-probes" in section(report, Section.SAFEGUARDS)

    def test_public_service_violates_a_policy(self, shop: Repository) -> None:
        spec = {"type": "LoadBalancer", "ports": [{"port": 6379}]}
        shop.append(PROGRAM, "from pulumi_kubernetes.core.v1 import Service")
        shop.append(PROGRAM, f"Service('open', metadata=dict(name='open', namespace='shop'), spec={spec})")
        report = shop.shell("eco2 preview --base main --allow-data-loss", fails=True)
        assert "forbid-public-services" in section(report, Section.REFUSED)
        assert "exposes TCP 6379" in section(report, Section.ACCESS)

    @pytest.mark.long
    def test_plain_text_secrets_are_refused_and_not_repeated(self, shop: Repository) -> None:
        variables = {"DB_PASSWORD": "hunter2-first", "CACHE": "redis://:hunter2-second@cache"}
        shop.edit(PROGRAM, "beat=Beat(),", f"beat=Beat(), env={variables},")
        report = shop.shell("eco2 preview --base main", fails=True)
        assert "forbid-literal-secrets" in section(report, Section.REFUSED)
        assert "hunter2" not in report
        assert report.count("redis://:[secret]@cache") == 1

    @pytest.mark.long
    def test_added_and_removed_secret_keys_are_told_apart(self, shop: Repository) -> None:
        shop.edit(PROGRAM, '{"KEY":', '{"OTHER":')
        report = shop.shell("eco2 preview --base main")
        assert "data.KEY: removed [secret]" in report
        assert "data.OTHER: added [secret]" in report

    @pytest.mark.long
    def test_served_uploads_are_new_access(self, tmp_path: Path) -> None:
        site = create_repository(tmp_path / "site", "django")
        site.edit(PROGRAM, "flower=Flower(),", 'flower=Flower(), shared=__import__("eco2").SharedVolume(["/media"]),')
        site.shell(COMMIT)
        site.edit(PROGRAM, '"/srv/static"}', '"/srv/static", "/media/": "/media"}')
        assert "serves the folder /media/ at /media/" in section(site.shell("eco2 preview --base main"), Section.ACCESS)

    @pytest.mark.long
    def test_release_with_a_migration_is_ok_and_short(self, tmp_path: Path) -> None:
        site = create_repository(tmp_path / "site", "django")
        site.append("Pulumi.dev.yaml", "  site:image: registry.example/site:1.0")
        site.shell(COMMIT)
        site.edit("Pulumi.dev.yaml", "site:1.0", "site:1.1")
        report = site.shell("eco2 preview --base main")
        assert report.startswith("OK")
        assert report.splitlines()[2] == f"{Section.SETTINGS.value[0]}:"
        assert "rerun Job shop/shop-migrate" in report
        assert report.count('-> "registry.example/site:1.1"') == 1
        assert len(report.splitlines()) <= 15

    @pytest.mark.long
    def test_new_queue_or_worker_is_ok_and_short_unless_it_gets_more_access(self, tmp_path: Path) -> None:
        site = create_repository(tmp_path / "site", "django")
        for workers in (
            'Worker(queues=["celery", "mail"], cpu="100m")',
            'Worker(cpu="100m"), "mail": Worker(queues=["mail"])',
        ):
            site.shell("git checkout --quiet .")
            site.edit(PROGRAM, 'Worker(cpu="100m")', workers)
            report = site.shell("eco2 preview --base main --stack prod")
            assert report.startswith("OK")
            assert len(report.splitlines()) <= 55
        site.edit(PROGRAM, "flower=", 'egress=[__import__("eco2").Egress.internet(25)], flower=')
        access = section(site.shell("eco2 preview --base main --stack prod"), Section.ACCESS)
        assert re.search(r"worker-mail.* on TCP 25", access)
        assert "5672" not in access

    @pytest.mark.long
    def test_moved_uploads_and_stopped_web_process_need_a_review(self, tmp_path: Path) -> None:
        site = create_repository(tmp_path / "site", "django")
        site.edit(PROGRAM, "flower=", 'shared=__import__("eco2").SharedVolume(["/srv/media"]), flower=')
        site.shell(COMMIT)
        site.edit(PROGRAM, "/srv/media", "/srv/data/media")
        site.edit(PROGRAM, "replicas=2", "replicas=0")
        report = site.shell("eco2 preview --base main --stack prod")
        assert "no longer sees the stored files at /srv/media" in section(report, Section.DISRUPTIONS)
        assert "stops all of its pods" in section(report, Section.DISRUPTIONS)
        assert not section(report, Section.ADVISORIES), "the report has advisories about unchanged images"

    @pytest.mark.long
    def test_new_stack_is_summarized(self, shop: Repository) -> None:
        shop.shell("cp Pulumi.dev.yaml Pulumi.test.yaml && cp policies/dev.json policies/test.json")
        assert "create a new stack with" in shop.shell("eco2 preview --base main --stack test")

    @pytest.mark.long
    def test_broken_program_is_attributed_to_the_working_tree_or_the_base(self, shop: Repository) -> None:
        shop.edit(PROGRAM, "broker = ", "broker = misspelt or ")
        report = shop.shell("eco2 preview --base main", fails=True)
        assert re.search(r"stacks/__main__.py:\d+: NameError.*misspelt", section(report, Section.ERRORS))
        assert "Traceback" not in report
        assert "delete" not in report
        error = shop.shell(f"{COMMIT} && git checkout --quiet HEAD^ -- . && eco2 preview --base main", fails=True)
        assert re.search(r"(?s)the base does not run.*misspelt", error)

    @pytest.mark.long
    def test_render_asks_for_the_programs_secret(self, shop: Repository) -> None:
        shop.shell("eco2 render --set rabbitmqImage=rabbitmq:4.4.2 --out rendered")
        assert "SHOP_API_KEY=" in (shop.folder / "rendered" / "secrets.env.example").read_text()

    @pytest.mark.long
    def test_generated_workflow_writes_the_summary(self, tmp_path: Path) -> None:
        package = UvTool(tmp_path, build_wheel(tmp_path))
        package.run_shell(f"git init --quiet && eco2 init --example celery && {COMMIT}")
        package.run_shell(f"sed -i s/replicas=2/replicas=3/ {PROGRAM} && {COMMIT}")
        workflow = yaml.safe_load((package.folder / ".github/workflows/eco2-preview.yml").read_text())
        runner = (
            f"STACK=dev OPTIONS= OUTCOME=success COMMIT=abc RUNNER_TEMP={tmp_path} GITHUB_STEP_SUMMARY=summary "
            "GITHUB_SERVER_URL=https://github.example GITHUB_REPOSITORY=o/r GITHUB_RUN_ID=1"
        )
        for step in workflow["jobs"]["preview"]["steps"]:
            package.run_shell(f"set -eo pipefail; export {runner}; {step.get('run', '')}")
        assert re.search(
            r"(?s): OK</h3>.*<pre>\nOK: .*spec.replicas: 2 -&gt; 3", (package.folder / "summary").read_text()
        )


class TestProd:
    @pytest.mark.long
    def test_comment_changes_nothing(self, checkout: Repository) -> None:
        checkout.append(PROGRAM, "# A comment.")
        [verdict] = preview_prod(checkout).splitlines()
        assert verdict.startswith("No changes")

    @pytest.mark.long
    def test_replica_count_fits_on_one_screen(self, checkout: Repository) -> None:
        checkout.edit(PROD, "apiReplicas: 2", "apiReplicas: 3")
        report = preview_prod(checkout)
        assert "update Deployment scan/scan-api\n    spec.replicas: 2 -> 3" in section(report, Section.OTHER)
        assert len(report.splitlines()) <= 24

    @pytest.mark.long
    def test_changed_default_image_is_compared(self, checkout: Repository) -> None:
        checkout.edit("Pulumi.yaml", "default: postgres:17.", "default: postgres:18.")
        assert "PostgreSQL version" in section(preview_prod(checkout, fails=True), Section.REFUSED)

    @pytest.mark.long
    def test_release_is_ok_and_short(self, checkout: Repository) -> None:
        checkout.append(PROD, f"  eco2:appImage: registry.example/eco2-app@sha256:{'1' * 64}")
        report = preview_prod(checkout)
        assert report.startswith("OK")
        assert len(report.splitlines()) <= 15

    @pytest.mark.long
    def test_public_balancer_and_removed_authentication_stand_out(self, checkout: Repository) -> None:
        checkout.append(PROD, "  eco2:authIssuer: https://login.example\n  eco2:authAudience: eco2")
        checkout.append(PROD, "  eco2:authJwksUri: https://login.example/keys\n  eco2:apiLoadBalancerScheme: internal")
        checkout.append(PROD, "  eco2:apiServiceType: LoadBalancer")
        checkout.shell(f"git checkout --quiet -b secured && {COMMIT} && git checkout --quiet main -- .")
        checkout.append(PROD, "  eco2:apiServiceType: LoadBalancer\n  eco2:apiLoadBalancerScheme: internet-facing")
        checkout.append(PROD, "  eco2:apiAllowAnonymous: true\n  eco2:apiAllowPlainHttp: true")
        try:
            report = checkout.shell("eco2 preview --stack prod --base secured", fails=True)
        finally:
            checkout.shell("git checkout --quiet --force main")
        assert "eco2:authIssuer" in section(report, Section.SETTINGS)
        assert "eco2:authIssuer" in section(report, Section.SAFEGUARDS)
        assert "internet-facing" in section(report, Section.ACCESS)

    def test_fewer_brokers_are_refused(self, checkout: Repository) -> None:
        checkout.edit(PROD, "rabbitmqReplicas: 3", "rabbitmqReplicas: 1")
        assert "from 3 to 1" in section(preview_prod(checkout, fails=True), Section.REFUSED)

    def test_deleting_the_protected_database_is_refused(self, checkout: Repository) -> None:
        checkout.append(PROD, "  eco2:rdsInstanceClass: db.m7g.large")
        assert "It is protected" in section(preview_prod(checkout, fails=True), Section.REFUSED)

    @pytest.mark.long
    def test_queue_is_renamed_in_two_pull_requests(self, tmp_path: Path) -> None:
        checkout = create_checkout(tmp_path / "checkout")
        rename = ("app/topology.py", 'queue="scan.webhook"', 'queue="scan.callback"')
        preview = "eco2 preview --stack prod --base main --allow-data-loss"
        checkout.edit(*rename)
        assert "eco2:unprotect to scan.webhook." in checkout.shell(preview, fails=True)

        checkout.shell("git checkout --quiet .")
        checkout.append(PROD, "  eco2:unprotect: scan.webhook")
        assert preview_prod(checkout).startswith("Review carefully")

        checkout.shell(COMMIT)
        checkout.edit(PROD, "  eco2:unprotect: scan.webhook", "")
        checkout.edit(*rename)
        deleted = re.findall(r"delete Queue (\S+)", section(checkout.shell(preview), Section.DATA_LOSS))
        assert sorted(deleted) == [f"{prefix}scan.webhook" for prefix in ("archive.", "dlq.", "")]

    @pytest.mark.long
    def test_changed_components_show_network_paths_and_aws_updates(self, checkout: Repository) -> None:
        api_uses = '"app.api"),\n        uses=('
        checkout.edit("app/topology.py", api_uses, f"{api_uses}Server.POSTGRES, ")
        checkout.edit("infra/services/aws/nodes.py", 'http_endpoint="enabled"', 'http_endpoint="disabled"')
        report = preview_prod(checkout)
        assert re.search(r"allows ingress from .*scan-api.* on TCP 5432", section(report, Section.ACCESS))
        assert 'metadataOptions.httpEndpoint: "enabled" -> "disabled"' in report

    @pytest.mark.long
    def test_larger_stores_restart_pods_and_keep_their_data(self, checkout: Repository) -> None:
        checkout.edit(PROD, "postgresMemoryLimit: 1Gi", "postgresMemoryLimit: 2Gi")
        checkout.edit(PROD, "redisStorage: 20Gi", "redisStorage: 30Gi")
        report = preview_prod(checkout)
        assert 'limits.memory: "1Gi" -> "2Gi"' in section(report, Section.NOT_ROUTINE)
        assert "from 20Gi to 30Gi" in section(report, Section.IRREVERSIBLE)

    @pytest.mark.long
    def test_larger_broker_needs_a_review(self, checkout: Repository) -> None:
        checkout.edit(PROD, "rabbitmqReplicas: 3", "rabbitmqReplicas: 5")
        checkout.edit(PROD, "rabbitmqStorage: 50Gi", "rabbitmqStorage: 100Gi")
        report = preview_prod(checkout)
        assert report.startswith("Review carefully")
        [streams] = section(report, Section.WARNINGS).splitlines()
        assert "streams do not" in streams
        assert re.search(r"(?s)from 3 to 5.*from 50Gi to 100Gi", section(report, Section.IRREVERSIBLE))

    @pytest.mark.long
    def test_new_queue_and_shorter_ttl_are_readable(self, checkout: Repository) -> None:
        checkout.edit("app/topology.py", "(VISION, RULE, ANSWER)", '(VISION, RULE, scan_step("scan.label"), ANSWER)')
        checkout.edit("app/topology.py", "_REWARD_TTL = timedelta(hours=24)", "_REWARD_TTL = timedelta(hours=2)")
        report = preview_prod(checkout)
        assert "86400000 (1 d) -> 7200000 (2 h)" in section(report, Section.SAFEGUARDS)
        assert re.search(r"changes the expression of the alerts .*QueueTooLong", report)
        assert not re.search(r"\.expr|\$labels", report)
