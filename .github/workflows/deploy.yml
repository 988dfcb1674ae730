# Deploys main to dev, and then to prod after a reviewer has approved prod's preview.
name: Deploy
on:
  push:
    branches: [main]
  workflow_dispatch:

permissions: {}

jobs:
  dev:
    if: vars.PULUMI_BACKEND_URL != '' && github.ref == 'refs/heads/main'
    permissions:
      contents: read
      id-token: write
    concurrency:
      group: up-dev
    uses: ./.github/workflows/stack.yml
    with:
      command: up
      stack: dev
      environment: dev

  prod-preview:
    needs: dev
    permissions:
      contents: read
      id-token: write
    uses: ./.github/workflows/stack.yml
    with:
      command: preview
      stack: prod
      environment: prod-preview

  # This job waits for the environment's required reviewers.
  prod:
    needs: prod-preview
    permissions:
      contents: read
      id-token: write
    concurrency:
      group: up-prod
    uses: ./.github/workflows/stack.yml
    with:
      command: up
      stack: prod
      environment: prod
