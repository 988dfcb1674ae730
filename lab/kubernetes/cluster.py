"""Starts a stack's nodes on this machine, and waits until the nodes and add-ons are ready."""

import json
import shutil
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from functools import cached_property
from pathlib import Path

from eco2._base.cache import content_hash
from eco2._base.errors import CliError
from eco2._base.parallel import run_in_parallel
from eco2._base.paths import Checkout
from lab.builder.images import S3, TRAEFIK, ImageBuilder
from lab.builder.manifests import GATEWAY_API, Manifests
from lab.builder.tools import required_version
from lab.kubernetes import addons, cgroups, network, s3, traefik
from lab.kubernetes.control_plane import api_ready_url, list_control_plane_processes
from lab.kubernetes.image_store import ImageStore, clone_image_store
from lab.kubernetes.kubectl import Kubectl, find_unready_components
from lab.kubernetes.node import BOOT_SECONDS, NodeSpec, NodeState
from lab.kubernetes.node_agents import PRIVATE_DIRECTORIES, Agents
from lab.kubernetes.nodes import CONTROL, CONTROL_TAINT, WORKERS, Node, stack_nodes
from lab.kubernetes.pki import Pki
from lab.kubernetes.probes import NotReady, check_ready
from lab.kubernetes.process import wait_until
from lab.records import LabRecord, run_directory
from lab.teardown import remove_data

_MODULES = ("k8s.io/kubernetes", "github.com/containerd/containerd/v2", "go.etcd.io/etcd/server/v3")
"""The Go modules of the nodes' programs."""
_PART_OF = "app.kubernetes.io/part-of"
_ANSWER_SECONDS = 30
_READY_SECONDS = 180
_INOTIFY_INSTANCES = 8192
"""Kubelets and containerds of five nodes need more than the usual 128."""

_CHANGED_SETTINGS = (
    "fs/inotify/max_user_instances",
    # The kubelet changes these when it starts.
    "kernel/keys/root_maxbytes",
    "kernel/keys/root_maxkeys",
    "kernel/panic",
    "kernel/panic_on_oops",
    "vm/overcommit_memory",
    "vm/panic_on_oom",
)


@dataclass(frozen=True)
class LabCluster:
    """A stack's cluster, running or not."""

    checkout: Checkout
    stack: str
    programs: Mapping[str, Path]
    images: ImageBuilder
    store: ImageStore
    high_availability: bool = False
    """Whether the stack requests it. A running cluster keeps its extra nodes in any case."""

    @property
    def nodes(self) -> tuple[Node, ...]:
        """The nodes that the cluster has, or is to have."""
        return stack_nodes(self.stack, high_availability=self._has_all_workers)

    @cached_property
    def kubectl(self) -> Kubectl:
        return Kubectl(self.programs["kubectl"], self.checkout.kubeconfig)

    @cached_property
    def configuration_hash(self) -> str:
        """A hash of the nodes' configuration, without the images and nodes that can be added later.

        It covers the programs' versions instead of their binaries, which are rebuilt whenever their module changes. It
        also covers the source files below, so even a changed comment in them makes ``up`` replace a running lab.
        """
        go_mod = (self.checkout.tools / "go.mod").read_text()
        versions = repr([required_version(go_mod, module) for module in _MODULES])
        sources = [Path(__file__).with_name(name) for name in ("node_init.py", "process.py", "cgroups.py")]
        sources.append(self.checkout.lab / "netpol")
        nodes = stack_nodes(self.stack)
        described = [
            repr(asdict(self._build_node_spec(node))) + repr(self._build_node_agents(node).build_config_files())
            for node in nodes
        ]
        commands = [repr(network.build_host_commands(nodes)), network.build_firewall_rules()]
        commands += [repr(network.build_node_commands(node, nodes)) for node in nodes]
        described = [text.replace(str(self.programs["kubelet"].parent), versions) for text in described]
        return content_hash(*sources, *described, *commands)

    def find_reuse_problem(self, record: LabRecord) -> str:
        """Return why the recorded lab cannot be reused, or "" if it is this cluster and is healthy."""
        if record.checkout != str(self.checkout.folder) or record.content != self.configuration_hash:
            return "it was started with a different configuration"
        try:
            # A busy machine answers late, which must not cost the user their cluster.
            wait_until(self._check_api, _ANSWER_SECONDS, "the API server answers", every_seconds=0.5)
        except CliError as error:
            return str(error)
        return ""

    def unpacked_images(self) -> Path:
        """Return the image store for new nodes."""
        return self.store.ensure_store(self.images.node_archives())

    def start(self, store: Path) -> None:
        """Start new nodes, and wait until the API server is ready."""
        record = self._build_lab_record()
        record.save()
        remove_data(self.checkout)
        for directory in record.directories:
            Path(directory).mkdir(parents=True, exist_ok=True)
        (Path("/proc/sys") / _CHANGED_SETTINGS[0]).write_text(str(_INOTIFY_INSTANCES))
        shutil.rmtree(self.checkout.log, ignore_errors=True)
        self.checkout.log.mkdir(parents=True)
        network.set_up(self.nodes)
        self._pki.create_credentials(self.nodes)
        shutil.copy(self._pki.kubeconfig_path("admin"), self.checkout.kubeconfig)
        run_in_parallel(lambda node: self._start_node(node, store), self.nodes, at_once=len(self.nodes))
        wait_until(self._check_api, BOOT_SECONDS, "the API server serves")
        record.as_fully_started(self.configuration_hash).save()

    def find_missing_nodes(self) -> list[Node]:
        """Return the nodes that the running cluster has not started yet."""
        return [node for node in self.nodes if not self._spec_file(node).exists()]

    def add_nodes(self, record: LabRecord, store: Path) -> None:
        """Start the missing nodes beside the running ones. Does not wait."""
        new = self.find_missing_nodes()
        planned = self._build_lab_record()
        replace(record, namespaces=planned.namespaces, links=planned.links, nodes=planned.nodes).save()
        network.connect_nodes(new, self.nodes)
        for node in new:
            for left_by_interruption in (run_directory(node.name), self.checkout.nodes / node.name):
                shutil.rmtree(left_by_interruption, ignore_errors=True)
            self._pki.add(node)
        run_in_parallel(lambda node: self._start_node(node, store), new, at_once=len(new))

    def add_images(self, images: Mapping[str, Path]) -> None:
        """Import missing images (reference → archive) into the running nodes."""
        missing = self.find_missing_nodes()
        # Import into one node at a time. containerd has priority over pods, so parallel imports make probes fail.
        for node in self.nodes:
            if node not in missing:
                self.store.add_missing(self._containerd_socket(node), images)

    def pinned_image(self, name: str) -> str:
        """Return a lab image's reference with its digest, or "" if this cluster does not use it."""
        return self.pinned_reference(self.images.reference(name)) if name in self.images else ""

    def pinned_reference(self, reference: str) -> str:
        """Return the reference with the digest that the image has on the nodes."""
        return f"{reference}@{self._digests[reference]}"

    @cached_property
    def _digests(self) -> dict[str, str]:
        return self.store.list_image_digests(self._containerd_socket(self.nodes[0]))

    def apply_addons(self) -> None:
        """Apply the add-ons that the stack needs. Other add-ons are left unchanged."""
        if TRAEFIK in self.images:
            traefik.install_gateway_api(self.kubectl, self.manifests.rendered(GATEWAY_API))
        own_manifests = addons.render_addon_manifests(
            self.checkout.lab / "addons",
            self.images.reference,
            with_kafka=addons.KAFKA in self.images,
            with_model=addons.MODEL in self.images,
            with_traefik=TRAEFIK in self.images,
            s3_keys=self.s3_keys if S3 in self.images else None,
            high_availability=self._has_all_workers,
        )
        objects = addons.parse_objects(own_manifests) + self._load_autoscaler_objects()
        if self._has_all_workers:
            # The nodes wait for their roles, and the scheduler can prefer a node only once that is ready.
            self._apply_objects([obj for obj in objects if obj["kind"] != "Deployment"])
            wait_until(self._check_registered, _READY_SECONDS, "the nodes are ready", every_seconds=0.4)
            self.kubectl.taint_node(CONTROL, CONTROL_TAINT)
            addons.place_for_high_availability(objects)
        self._apply_objects(objects)

    def publish_routes(self) -> str:
        """Certify the routes' hostnames, and return how to reach them. Return "" if the stack needs no Traefik."""
        if TRAEFIK not in self.images:
            return ""
        return traefik.format_instructions(traefik.update_certificate(self.kubectl, self._pki))

    @property
    def s3_keys(self) -> s3.Keys:
        return s3.Keys.load_or_create(self.checkout.pki)

    @cached_property
    def manifests(self) -> Manifests:
        """The manifests of operators and autoscalers."""
        return Manifests(self.store.cache, self.checkout, self.programs["kubectl"])

    def wait_ready(self) -> None:
        """Wait until all nodes and add-ons are ready. On timeout, the error names those that are not."""
        wait_until(self._check_ready, _READY_SECONDS, "nodes and add-ons are ready", every_seconds=0.4)

    def wait_for_stack(self) -> None:
        """Wait until the stack's pods are up to date. Pulumi does not wait if old pods stop before new ones start."""
        wait_until(self._check_stack, _READY_SECONDS, "the stack's pods are ready", every_seconds=0.4)

    def _apply_objects(self, objects: list[addons.Object]) -> None:
        # Not a List: kubectl validates that itself, and the download of the schema times out on a busy machine.
        self.kubectl.apply("\n".join(map(json.dumps, objects)))

    def _load_autoscaler_objects(self) -> list[addons.Object]:
        wanted = [name for name, image in addons.AUTOSCALERS.items() if image in self.images]
        objects = [obj for name in wanted for obj in addons.parse_objects(self.manifests.rendered(name).read_text())]
        addons.use_own_images(objects, self.images.reference)
        return objects

    @property
    def _has_all_workers(self) -> bool:
        record = LabRecord.load()
        if record and record.checkout == str(self.checkout.folder) and WORKERS[-1].name in record.nodes:
            return True
        return self.high_availability

    @property
    def _pki(self) -> Pki:
        return Pki.for_cluster(self.checkout.pki, self.nodes[0])

    @property
    def _api_ready_url(self) -> str:
        return api_ready_url(self.nodes[0])

    def _build_lab_record(self) -> LabRecord:
        outside = [*PRIVATE_DIRECTORIES, str(network.NAMED_NAMESPACES)]
        return LabRecord(
            checkout=str(self.checkout.folder),
            stack=self.stack,
            namespaces=tuple(node.namespace for node in self.nodes),
            links=tuple(network.list_host_interfaces(self.nodes)),
            nodes=tuple(node.name for node in self.nodes),
            directories=tuple(find_missing_directories(outside)),
            settings={name: (Path("/proc/sys") / name).read_text().strip() for name in _CHANGED_SETTINGS},
        )

    def _start_node(self, node: Node, store: Path) -> None:
        spec = self._build_node_spec(node)
        files = self.checkout.nodes / node.name
        run_directory(node.name).mkdir(parents=True)
        clone_image_store(store, self._node_directory(node, "/var/lib/containerd"))
        for directory in spec.private_directories.values():
            Path(directory).mkdir(parents=True, exist_ok=True)
        for name, text in self._build_node_agents(node).build_config_files().items():
            (files / name).parent.mkdir(parents=True, exist_ok=True)
            (files / name).write_text(text)
            if text.startswith("#!"):
                (files / name).chmod(0o755)
        cgroups.create_node_cgroup(node.name)
        spec.start(self._spec_file(node), self.checkout.root)

    def _spec_file(self, node: Node) -> Path:
        return self.checkout.nodes / node.name / "spec.json"

    def _build_node_spec(self, node: Node) -> NodeSpec:
        processes = self._build_node_agents(node).list_processes(self._api_ready_url)
        if node.control:
            data = self.checkout.nodes / node.name / "etcd"
            processes = [*list_control_plane_processes(node, self.programs, self._pki, data), *processes]
        return NodeSpec(
            name=node.name,
            namespace=node.namespace,
            processes=tuple(processes),
            private_directories={target: str(self._node_directory(node, target)) for target in PRIVATE_DIRECTORIES},
            search_path=str(self.programs["containerd"].parent),
            authority=self._pki.certificate_path("ca"),
            log=self.checkout.log,
            status=run_directory(node.name) / "status.json",
        )

    def _build_node_agents(self, node: Node) -> Agents:
        files = self.checkout.nodes / node.name
        return Agents(node, self.programs, self._pki, files, self.images.reference("pause"))

    def _containerd_socket(self, node: Node) -> Path:
        return self._node_directory(node, "/run/containerd") / "containerd.sock"

    def _node_directory(self, node: Node, target: str) -> Path:
        """Return the node's private directory for a standard path. Sockets go below /run, to keep their paths short."""
        parent = run_directory(node.name) if target.startswith("/run/") else self.checkout.nodes / node.name
        return parent / PRIVATE_DIRECTORIES[target]

    def _check_nodes(self) -> list[NodeState]:
        return [self._build_node_spec(node).check_node_state() for node in self.nodes]

    def _check_api(self) -> None:
        self._check_nodes()
        check_ready(self._api_ready_url, self._pki.certificate_path("ca"))

    def _check_registered(self) -> None:
        self._check_nodes()
        if lines := find_unready_components(self.kubectl.list_objects("nodes"), [node.name for node in self.nodes]):
            raise NotReady("; ".join(lines))

    def _check_ready(self) -> None:
        states = self._check_nodes()
        objects = self.kubectl.list_objects("nodes", "deployments", "pods", "apiservices")
        relevant = [obj for obj in objects if obj["metadata"].get("namespace") in (None, *addons.NAMESPACES)]
        lines = find_unready_components(relevant, [node.name for node in self.nodes])
        lines += [f"node {n.name} is {s}" for n, s in zip(self.nodes, states, strict=True) if s is not NodeState.UP]
        if lines:
            raise NotReady("; ".join(lines))

    def _check_stack(self) -> None:
        objects = self.kubectl.list_objects("deployments", "pods")
        relevant = [obj for obj in objects if obj["metadata"].get("labels", {}).get(_PART_OF) == "eco2"]
        if lines := find_unready_components(relevant, []):
            raise NotReady("; ".join(lines))


def find_missing_directories(wanted: list[str]) -> list[str]:
    """Return the directories and their parents that do not exist, parents first."""
    missing: list[str] = []
    for path in map(Path, wanted):
        missing += [
            str(directory)
            for directory in (*reversed(path.parents), path)
            if not directory.exists() and str(directory) not in missing
        ]
    return missing
