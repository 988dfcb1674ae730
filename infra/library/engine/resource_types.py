"""Pulumi's type tokens for Kubernetes workloads. The components and the ``eco2`` command both use them."""

DEPLOYMENT = "kubernetes:apps/v1:Deployment"
JOB = "kubernetes:batch/v1:Job"
