# One Pulumi command on one stack in the account. Who calls it grants the rights: id-token for the cloud's role, and
# pull-requests for the comment.
name: Stack
on:
  workflow_call:
    inputs:
      command:
        description: preview or up
        type: string
        required: true
      stack:
        type: string
        required: true
      environment:
        description: Its rules decide who may run this, its variable AWS_ROLE with which rights
        type: string
        required: true
      drift:
        description: Look at what is there, and fail when it differs from what was declared
        type: boolean
        default: false

defaults:
  run:
    shell: bash

jobs:
  pulumi:
    name: ${{ inputs.command }} ${{ inputs.stack }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    environment: ${{ inputs.environment }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
        id: setup
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ~/.pulumi/plugins
          key: pulumi-plugins-${{ hashFiles('infra/requirements.lock') }}
      - uses: aws-actions/configure-aws-credentials@e6de054238d6b7531b4efff3b6587d9aade6a06c # v6.2.3
        with:
          role-to-assume: ${{ vars.AWS_ROLE }}
          aws-region: ${{ vars.AWS_REGION }}
      - run: aws eks update-kubeconfig --name "$CLUSTER"
        env:
          CLUSTER: ${{ vars.EKS_CLUSTER }}
      - uses: pulumi/actions@8e5e406f4007fca908480587cb9893c07090f58d # v7.0.0
        with:
          command: ${{ inputs.command }}
          stack-name: ${{ inputs.stack }}
          cloud-url: ${{ vars.PULUMI_BACKEND_URL }}
          pulumi-version: ${{ steps.setup.outputs.pulumi-version }}
          policyPacks: policies
          policyPackConfigs: policies/${{ inputs.stack }}.json
          refresh: ${{ inputs.drift }}
          expect-no-changes: ${{ inputs.drift }}
          comment-on-pr: true
          comment-on-summary: true
          always-include-summary: true
