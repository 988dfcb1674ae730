# Runs `eco2 deploy` for one stack, with the credentials of a GitHub environment.
# The caller grants the permissions: id-token for the cloud's role, pull-requests to read the merged one's labels, and
# actions to see the other runs.
name: Stack
on:
  workflow_call:
    inputs:
      command:
        description: deploy, preview or drift
        type: string
        required: true
      stack:
        type: string
        required: true
      environment:
        description: The GitHub environment. Its rules control who may run the job, and AWS_ROLE names the role to assume.
        type: string
        required: true
      image:
        description: The app's image with its digest. Without it, `deploy` builds the image.
        type: string
        default: ""
      allow-data-loss:
        description: Accept any loss of data. The merged pull request's label allow-data-loss deletes only empty queues.
        type: boolean
        default: false
    outputs:
      image:
        description: The app's image that `deploy` has released, with its digest
        value: ${{ jobs.eco2.outputs.image }}

defaults:
  run:
    shell: bash
    working-directory: .

jobs:
  eco2:
    # Other runs find this job by its name, so keep it.
    name: ${{ inputs.command }} ${{ inputs.stack }}
    runs-on: ubuntu-24.04
    # A killed update leaves the stack locked. It gets the most time that a GitHub-hosted runner allows.
    timeout-minutes: ${{ inputs.command == 'deploy' && 360 || 60 }}
    environment: ${{ inputs.environment }}
    outputs:
      image: ${{ steps.released.outputs.image }}
    env:
      COMMAND: ${{ inputs.command }}
      STACK: ${{ inputs.stack }}
      PULUMI_BACKEND_URL: ${{ vars.PULUMI_BACKEND_URL }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: "3.11"
      - id: install
        run: |
          make install
          source .venv/bin/activate
          echo "$VIRTUAL_ENV/bin" >> "$GITHUB_PATH"
          python -c 'from importlib.metadata import version; print("pulumi=" + version("pulumi"))' >> "$GITHUB_OUTPUT"
      # Without a command, the action only installs Pulumi.
      - uses: pulumi/actions@8e5e406f4007fca908480587cb9893c07090f58d # v7.0.0
        with:
          pulumi-version: ${{ steps.install.outputs.pulumi }}
      - id: order
        if: inputs.command == 'deploy'
        env:
          GH_TOKEN: ${{ github.token }}
        run: python3 -m eco2 github-wait "$COMMAND $STACK" 2>&1 | tee "$RUNNER_TEMP/output.txt"
      - id: label
        if: inputs.command != 'drift'
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh api "repos/$GITHUB_REPOSITORY/commits/$GITHUB_SHA/pulls" \
            --jq '"allow-data-loss=\(any(.[].labels[]; .name == "allow-data-loss"))"' >> "$GITHUB_OUTPUT"
      - uses: aws-actions/configure-aws-credentials@e6de054238d6b7531b4efff3b6587d9aade6a06c # v6.2.3
        with:
          role-to-assume: ${{ vars.AWS_ROLE }}
          aws-region: ${{ vars.AWS_REGION }}
          # The session lasts as long as the job may. AWS refuses this if the role's MaxSessionDuration is shorter.
          role-duration-seconds: ${{ inputs.command == 'deploy' && 21600 || 3600 }}
      # The context gets the name that `eco2 setup` has written into the stack's file, if any.
      - id: cluster
        env:
          CLUSTER: ${{ vars.EKS_CLUSTER }}
        run: |
          context=$(pulumi config get kubernetes:context --stack "$STACK" || true)
          aws eks update-kubeconfig --name "$CLUSTER" ${context:+--alias "$context"}
      - id: registry
        if: inputs.command != 'drift'
        run: |
          account=$(aws sts get-caller-identity --query Account --output text)
          aws ecr get-login-password |
            docker login --username AWS --password-stdin "$account.dkr.ecr.$AWS_REGION.amazonaws.com"
      - id: eco2
        env:
          IMAGE: ${{ inputs.image }}
          ALLOW_DATA_LOSS: ${{ inputs.allow-data-loss }}
          LABELLED: ${{ steps.label.outputs.allow-data-loss }}
        run: |
          case "$COMMAND" in
            deploy) options=(--yes) ;;
            preview) options=(--dry-run) ;;
            drift) options=(--check-drift) ;;
            *) echo "error: unknown command $COMMAND" >&2; exit 2 ;;
          esac
          [ -z "$IMAGE" ] || options+=(--image "$IMAGE")
          if [ "$ALLOW_DATA_LOSS" = true ]; then
            options+=(--allow-data-loss)
          elif [ "$LABELLED" = true ]; then
            options+=(--allow-data-loss)
            # A preview's role may not count messages, so only the deployment checks the queues.
            [ "$COMMAND" != deploy ] || options+=(--require-empty-queues)
          fi
          eco2 deploy --stack "$STACK" "${options[@]}" 2>&1 | tee "$RUNNER_TEMP/output.txt"
      - id: released
        if: inputs.command == 'deploy'
        run: |
          image=$(pulumi config get eco2:appImage --stack "$STACK")
          echo "image=$image" >> "$GITHUB_OUTPUT"
      - if: always()
        env:
          OUTCOME: ${{ steps.eco2.outcome }}
        run: python3 -m eco2 github-report "${COMMAND^} of $STACK" "$OUTCOME" "$RUNNER_TEMP/output.txt"
