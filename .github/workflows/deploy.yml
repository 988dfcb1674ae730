# Builds the image of main and deploys it to dev. prod gets the same image after a reviewer has approved its preview.
name: Deploy
on:
  push:
    branches: [main]
  workflow_dispatch:
    inputs:
      allow-data-loss:
        description: Accept the loss of data in dev and prod, including the messages in deleted queues
        type: boolean
        default: false

permissions: {}

jobs:
  dev:
    if: vars.PULUMI_BACKEND_URL != '' && github.ref == 'refs/heads/main'
    permissions:
      actions: read
      contents: read
      id-token: write
      pull-requests: read
    # Without the queue, GitHub keeps one pending job. It would skip merges, and a re-run could cancel the newest.
    concurrency:
      group: up-dev
      queue: max
    uses: ./.github/workflows/stack.yml
    with:
      command: deploy
      stack: dev
      environment: dev
      allow-data-loss: ${{ inputs.allow-data-loss == true }}

  prod-preview:
    needs: dev
    permissions:
      contents: read
      id-token: write
      pull-requests: read
    uses: ./.github/workflows/stack.yml
    with:
      command: preview
      stack: prod
      environment: prod-preview
      image: ${{ needs.dev.outputs.image }}
      allow-data-loss: ${{ inputs.allow-data-loss == true }}

  # This job waits for the environment's required reviewers. Do not give it a concurrency group: it would hold the group
  # while it waits, so nobody could approve a newer run. `eco2 github-wait` keeps the updates in order instead.
  prod:
    needs: [dev, prod-preview]
    permissions:
      actions: read
      contents: read
      id-token: write
      pull-requests: read
    uses: ./.github/workflows/stack.yml
    with:
      command: deploy
      stack: prod
      environment: prod
      image: ${{ needs.dev.outputs.image }}
      allow-data-loss: ${{ inputs.allow-data-loss == true }}
