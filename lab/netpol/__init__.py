"""Enforces NetworkPolicies on each node, as a cloud's network plugin does.

``watch`` reads pods, namespaces and policies from the API, ``policies`` computes what they allow, and ``rules`` writes
the nftables rules. The table ``eco2-netpol`` is replaced in one transaction, up to four times per second.

- Connections are checked after a Service address is translated to a pod address. The client's node checks egress, and
  then the server's node checks ingress. The Kubernetes API counts as egress to 10.89.0.10:6443.
- Some plugins, such as that of EKS, check egress before the translation and know a Service only by its selector. To
  imitate them, run ``kubectl label namespace kube-system eco2-lab/egress=before-translation``.
- A denied connection fails immediately with "connection refused". Open connections survive a policy change.
- Connections from the nodes and the host (10.89.0.0/24) are always accepted.
- A pod's containers start only after its rules exist (see ``cni``). Until a node knows a pod, it drops its packets.
- The enforcer blocks nothing until it has read all objects once, because its role is an add-on that is applied later.
  After that, the rules stay in force even if the enforcer or the API server is down.

To inspect the rules, run ``ip netns exec eco2-n0 nft list table inet eco2-netpol``. The log is
``.lab/log/<node>-netpol.log``.
"""
