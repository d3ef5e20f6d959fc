name: Prepare
description: Prepares Swift's Debian container for the scripts, which install everything else themselves.
inputs:
  conda:
    description: Whether to install micromamba, for the test programs that come from conda-forge
    default: "true"
runs:
  using: composite
  steps:
    # The checkout belongs to the runner's user, and the container runs as root.
    - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
    - run: scripts/install packages
      shell: bash
    - if: inputs.conda == 'true'
      uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      with:
        micromamba-version: 2.9.0-0
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
        generate-run-shell: false
        post-cleanup: none
