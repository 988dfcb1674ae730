# Reports what a pull request changes in each stack. It needs no cluster, account or secret.
# GitHub runs this file only from .github/workflows in the repository's root.
name: Preview
on:
  pull_request:
    types: [opened, synchronize, reopened, labeled, unlabeled]
  merge_group:

permissions: {}

jobs:
  preview:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      pull-requests: write
    strategy:
      fail-fast: false
      matrix:
        stack: [__STACKS__]
    concurrency:
      group: preview-__PROJECT__-${{ matrix.stack }}-${{ github.ref }}
      cancel-in-progress: true
    defaults:
      run:
        shell: bash
        working-directory: __FOLDER__
    env:
      STACK: ${{ matrix.stack }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          # In a pull request, HEAD is a merge commit whose first parent is the target branch.
          # A merge queue can add any number of commits.
          fetch-depth: ${{ github.event_name == 'merge_group' && '0' || '2' }}
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: "3.11"
      - uses: pulumi/actions@8e5e406f4007fca908480587cb9893c07090f58d # v7.0.0
        with:
          pulumi-version: __PULUMI__
      - run: cd stacks && python3 -m venv .venv && .venv/bin/pip install --quiet --requirement requirements.txt
      - id: preview
        env:
          BASE: ${{ github.event.merge_group.base_sha }}
          # A merge queue has no labels. Each of its pull requests has already passed this check.
          OPTIONS: >-
            ${{ (github.event_name == 'merge_group' || contains(github.event.pull_request.labels.*.name, 'allow-data-loss'))
            && '--allow-data-loss' || '' }}
        run: |
          stacks/.venv/bin/eco2 preview --stack "$STACK" --base "${BASE:-HEAD^}" $OPTIONS \
            2> >(tee "$RUNNER_TEMP/errors.txt" >&2) | tee "$RUNNER_TEMP/report.txt"
      - if: always()
        env:
          OUTCOME: ${{ steps.preview.outcome }}
          # A fork's token is read-only, so its pull request gets only the job's summary.
          PULL_REQUEST: ${{ github.event.pull_request.head.repo.full_name == github.repository && github.event.number || '' }}
          COMMIT: ${{ github.event.pull_request.head.sha }}
          GH_TOKEN: ${{ github.token }}
        run: stacks/.venv/bin/eco2 github-report "Preview of __PROJECT__/$STACK" "$OUTCOME" "$RUNNER_TEMP"/{report,errors}.txt
