"""The namespace labels that keep a new pod unready until an AWS load balancer finds it healthy."""

READINESS_GATE_LABELS = (
    # The AWS Load Balancer Controller reads only this label.
    "elbv2.k8s.aws/pod-readiness-gate-inject",
    # EKS Auto Mode reads only this one.
    "eks.amazonaws.com/pod-readiness-gate-inject",
)
