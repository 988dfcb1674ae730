"""Implements ``up``."""

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from eco2._base.cache import APPLICATION_LOCK, Cache
from eco2._base.console import Phases, say
from eco2._base.errors import CliError
from eco2._base.paths import Checkout, get_cache_root
from eco2._project import policy_packs, project
from eco2._project.stack_file import find_stack_file, read_stack_file
from lab import packages
from lab.builder.building import build_images_in_background, build_tools_in_background
from lab.builder.images import ALERTMANAGER, MODEL_FOR_NODES, NEXT_BROKER, OLD_BROKER, PROJECT_BASE, ImageBuilder
from lab.builder.project_image import build_project_image
from lab.deploy.edits import StackFiles, read_overrides, write_overrides
from lab.deploy.needs import StackRequirements, stack_requirements
from lab.deploy.stack import API_OUTPUT, TRY_OUTPUT, Stack
from lab.deploy.stack_file import backup_secrets, build_kafka_settings
from lab.kubernetes import addons, s3
from lab.kubernetes.cluster import LabCluster
from lab.kubernetes.image_store import ImageStore
from lab.kubernetes.nodes import stack_nodes
from lab.lock import hold_machine_lock
from lab.preflight import check_machine
from lab.records import LabRecord
from lab.teardown import clean_leftovers, take_down

_BY_NAME = (("rabbitmqImage", OLD_BROKER), ("rabbitmqImage", NEXT_BROKER), ("alertmanagerImage", ALERTMANAGER))
"""The lab images that ``--set`` can select by name, each with its setting."""


@dataclass(frozen=True, kw_only=True)
class UpOptions:
    """The options of ``up``."""

    stack: str
    settings: Mapping[str, str] = field(default_factory=dict)
    """Values that override the stack's settings."""
    deploy: bool = True
    """Whether the stack is deployed into the cluster."""
    take_over: bool = False
    """Whether to replace another checkout's running lab instead of failing."""


def start_lab(checkout: Checkout, options: UpOptions) -> None:
    """Start or update the lab for a stack. Raises ``CliError``."""
    phases = Phases()
    outputs: Mapping[str, object] = {}
    with _prepare_cluster(checkout, options, phases) as (cluster, stack):
        if options.deploy:
            with phases.time_phase("stack"):
                write_overrides(checkout, options.settings)
                outputs = stack.deploy_stack()
                cluster.wait_for_stack()
        else:
            with phases.time_phase("Pulumi and manifests"):
                stack.prepare_manual_deployment()
        routes = cluster.publish_routes()
    say(phases.format_summary())
    if routes:
        say(routes)
    environment = f'eval "$({"eco2" if checkout.called_in else "python -m eco2"} env)"'
    if not options.deploy:
        say(f"For the lab's kubectl and pulumi:\n{environment}")
    if url := outputs.get(API_OUTPUT):
        say(f"API {url}")
    if command := outputs.get(TRY_OUTPUT):
        say(f"Try it:\n{environment}\n{command}")


@contextmanager
def prepare_release(
    checkout: Checkout, name: str, images: Mapping[str, str], packs: Mapping[Path, Path], *, is_read_only: bool
) -> Iterator[dict[Path, Path]]:
    """Repeat the last ``up``, with the block as its update. ``images`` replace builds. Raises ``CliError``.

    Yields the policy packs, with a configuration that allows the lab's images. After a read-only block, the stack has
    its earlier settings again, so that a later ``pulumi up`` does not release the new images.
    """
    overrides = read_overrides(checkout)
    overrides.pop(project.image_key(checkout.project) or "appImage", None)
    options = UpOptions(stack=name, settings={**overrides, **images})
    with _prepare_cluster(checkout, options, Phases()) as (cluster, stack), ExitStack() as afterwards:
        if is_read_only:
            files = StackFiles(checkout, name)
            for file in filter(Path.exists, (files.merged, files.baseline)):
                afterwards.callback(file.write_bytes, file.read_bytes())
        stack.write_settings()
        yield policy_packs.allow_repository(packs, "localhost/eco2/*", checkout.backend)
        if not is_read_only:
            stack.finish_update()
            if routes := cluster.publish_routes():
                say(routes)


@contextmanager
def _prepare_cluster(checkout: Checkout, options: UpOptions, phases: Phases) -> Iterator[tuple[LabCluster, Stack]]:
    """Build the images and run the cluster. The machine's lock is held until the block exits."""
    stack_nodes(options.stack)
    check_machine(checkout)
    project.prepare_project(checkout)
    stack_config = read_stack_file(find_stack_file(checkout.project, options.stack))
    image_key = project.image_key(checkout.project)
    needs = stack_requirements(checkout, options.stack, stack_config, options.settings)
    with hold_machine_lock():
        remove_conflicting_lab(checkout, options)
        with phases.time_phase("packages"):
            packages.install_missing()
        with (
            build_tools_in_background(checkout, requested=needs.tools) as tools,
            build_images_in_background(checkout, tools, requested=needs.images) as images,
        ):
            with phases.time_phase("programs and images"):
                must_build = image_key and image_key not in options.settings
                own_images = {image_key: build_own_image(checkout, images)} if must_build else {}
                images.node_archives()
            cluster = run_cluster(checkout, options, needs, tools.programs, images, phases)
            if own_images:
                with phases.time_phase("project's image to the nodes"):
                    cluster.add_images(dict(own_images.values()))
            # Wait for Pulumi's programs too, which are in no image.
            dict(tools.programs)
            tools.prune_old_builds()
            images.prune_old_builds(other_lock=APPLICATION_LOCK)
        # The nodes have their images, so the build lock is released before the deployment.
        references = {key: reference for key, (reference, _) in own_images.items()}
        yield cluster, build_stack(cluster, options, needs, references)


def build_own_image(checkout: Checkout, images: ImageBuilder) -> tuple[str, Path]:
    """Build the project's Dockerfile, and return the image's reference and archive."""
    base = images.reference(PROJECT_BASE), images.wait_for_archive(PROJECT_BASE)
    return build_project_image(Cache(get_cache_root()), checkout.project, *base)


def run_cluster(
    checkout: Checkout,
    options: UpOptions,
    needs: StackRequirements,
    programs: Mapping[str, Path],
    images: ImageBuilder,
    phases: Phases,
) -> LabCluster:
    """Start the cluster with everything that the stack needs."""
    store = ImageStore(Cache(get_cache_root()), programs["containerd"], programs["ctr"])
    cluster = LabCluster(checkout, options.stack, programs, images, store, needs.high_availability)
    bring_up(cluster, phases)
    store.prune_old_stores()
    if needs.bucket:
        s3.ensure_bucket(cluster.kubectl, needs.bucket)
    return cluster


def build_stack(
    cluster: LabCluster, options: UpOptions, needs: StackRequirements, own_images: Mapping[str, str]
) -> Stack:
    """Return the stack with the lab's settings. ``own_images`` are the project's references, by their keys."""
    checkout = cluster.checkout
    programs = cluster.programs
    images = cluster.images
    kafka = build_kafka_settings(cluster.pinned_image) if addons.KAFKA in images else {}
    model = {"modelImage": cluster.pinned_image(MODEL_FOR_NODES)} if MODEL_FOR_NODES in images else {}
    by_name = {key: cluster.pinned_image(name) for key, name in _BY_NAME if options.settings.get(key) == name}
    image_settings = {key: cluster.pinned_reference(reference) for key, reference in own_images.items()}
    backups = {"backupEndpoint": s3.ENDPOINT} if needs.bucket else {}
    secrets = backup_secrets(cluster.s3_keys) if needs.bucket else {}
    settings = {**kafka, **model, **image_settings, **backups, **options.settings, **by_name}
    return Stack(checkout, options.stack, settings, programs, cluster.pinned_image, cluster.manifests, secrets)


def remove_conflicting_lab(checkout: Checkout, options: UpOptions) -> None:
    """Remove a dead lab, or one with another stack. Fail if another checkout's lab runs, unless taking over."""
    clean_leftovers()
    record = LabRecord.load()
    if record is None:
        return
    if record.checkout != str(checkout.folder):
        if not options.take_over:
            raise CliError(
                f"a lab of {record.checkout} is running on this machine; "
                f"take it down first ({checkout.command('lab down')}), or take over with --take-over"
            )
        say(f"taking over from the lab of {record.checkout}")
        take_down(record)
    elif record.stack != options.stack:
        say(f"replacing stack {record.stack}")
        take_down(record)


def bring_up(cluster: LabCluster, phases: Phases) -> None:
    """Update the running cluster if it can be reused. Otherwise, replace it."""
    record = LabRecord.load()
    reason = cluster.find_reuse_problem(record) if record else ""
    if record and not reason:
        with phases.time_phase("images to the nodes"):
            cluster.add_images(cluster.images.node_archives())
        if cluster.find_missing_nodes():
            with phases.time_phase("more nodes"):
                cluster.add_nodes(record, cluster.unpacked_images())
    else:
        if record is not None:
            say(f"replacing the running lab: {reason}")
            take_down(record)
        with phases.time_phase("images unpacked"):
            store = cluster.unpacked_images()
        with phases.time_phase("nodes"), ExitStack() as undo:
            undo.callback(_take_down_if_recorded)
            cluster.start(store)
            undo.pop_all()
    with phases.time_phase("add-ons"):
        cluster.apply_addons()
        cluster.wait_ready()


def _take_down_if_recorded() -> None:
    if record := LabRecord.load():
        take_down(record)
