name: Set up
description: Installs the Python environment that the Pulumi program and the policies use
inputs:
  python-version:
    description: The version of Python. The default is the oldest supported one.
    default: "3.11"
outputs:
  pulumi-version:
    description: The version of Pulumi's Python SDK. Install the same version of the CLI.
    value: ${{ steps.versions.outputs.pulumi }}
runs:
  using: composite
  steps:
    - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
      with:
        python-version: ${{ inputs.python-version }}
    - shell: bash
      run: make .venv/deployable
    - id: versions
      shell: bash
      run: sed -nE 's/^(pulumi)==([0-9.]+).*/\1=\2/p' infra/requirements.lock >> "$GITHUB_OUTPUT"
