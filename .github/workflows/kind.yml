# Deploys a Celery app and Eco²'s dev stack to kind, with the official Pulumi, Kubernetes plugin and images.
name: Kind
on:
  schedule:
    - cron: "17 3 * * 2"
  workflow_dispatch:

permissions: {}

jobs:
  journey:
    # This image includes Docker, kind and kubectl. The stack needs the four CPUs of a public repository's runner.
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: pulumi/actions@8e5e406f4007fca908480587cb9893c07090f58d # v7.0.0
        with:
          pulumi-version: latest
      - run: make .venv/installed && kind create cluster --wait 5m
      - run: .venv/bin/pytest --verbose tests/cluster/test_journey.py --current-cluster
      - if: failure()
        run: kubectl get pods,events --all-namespaces
