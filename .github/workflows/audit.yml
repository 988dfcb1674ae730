# Checks the Python packages for known vulnerabilities. It also runs weekly, because advisories appear at any time.
name: Audit
on:
  pull_request:
    paths: ["**/requirements.lock", .github/workflows/audit.yml]
  schedule:
    - cron: "41 4 * * 1"
  workflow_dispatch:

permissions: {}

jobs:
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        lock: [requirements.lock, app/requirements.lock, app/builtin_model/requirements.lock]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: pipx run pip-audit==2.10.1 --requirement "$LOCK" --require-hashes --disable-pip
        env:
          LOCK: ${{ matrix.lock }}
