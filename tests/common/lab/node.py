"""The specification of a node."""

from pathlib import Path

from lab.kubernetes.node import NodeSpec
from lab.kubernetes.process import Process

SPEC = NodeSpec(
    name="control",
    namespace="eco2-n0",
    processes=(Process(name="etcd", command=("etcd", "--x"), needs=("http://a",), ready="http://b"),),
    private_directories={"/run/containerd": "/run/eco2-lab/nodes/control/run"},
    search_path="/tools",
    authority=Path("/pki/ca.crt"),
    log=Path("/log"),
    status=Path("/status"),
)
