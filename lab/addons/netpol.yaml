# On each node, `python -m lab.netpol` enforces NetworkPolicies with nftables, as a cloud's network plugin does:
#
# - Connections are checked after a Service address is translated to a pod address. The client's node checks egress, and
#   then the server's node checks ingress. The Kubernetes API counts as egress to 10.89.0.10:6443.
# - Some plugins, such as that of EKS, check egress before the translation and know a Service only by its selector. To
#   imitate them, run `kubectl label namespace kube-system eco2-lab/egress=before-translation`.
# - A denied connection fails immediately with "connection refused". Open connections survive a policy change.
# - Connections from the nodes and the host (10.89.0.0/24) are always accepted.
# - A pod's containers start only after its rules exist (see cni.py). Until a node knows a pod, it drops its packets.
# - The enforcer blocks nothing until it has read all objects once, because its role is an add-on that is applied later.
#   After that, the rules stay in force even if the enforcer or the API server is down.
#
# To inspect the rules, run `ip netns exec eco2-n0 nft list table inet eco2-netpol`. The log is
# `.lab/log/<node>-netpol.log`.
#
# This file grants the enforcer's permissions. Its certificate names the user (lab/kubernetes/pki.py).
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: lab-netpol
rules:
  - apiGroups: [""]
    resources: [pods, namespaces, services]
    verbs: [get, list, watch]
  # Annotations with the addresses of new pods.
  - apiGroups: [""]
    resources: [pods]
    verbs: [patch]
  # The addresses of load balancers.
  - apiGroups: [""]
    resources: [services/status]
    verbs: [patch]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: lab-netpol
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: lab-netpol
subjects:
  - apiGroup: rbac.authorization.k8s.io
    kind: User
    name: lab-netpol
