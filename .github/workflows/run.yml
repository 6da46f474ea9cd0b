# Runs one of the project's scripts as root on Debian, which they are written for.
name: Run a script

on:
  workflow_call:
    inputs:
      command:
        type: string
        required: true
      minutes:
        type: number
        default: 360
      artifacts:
        description: Directory to keep as the artifact `release`
        type: string
        default: ''

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    container:
      image: rust:1.95-bookworm
      # Tests create network namespaces and mount file systems. --init reaps the nodes that they kill.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          # The optional steps depend on the history, and the upgrade and API checks build earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - name: Install tools
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          rustup component add clippy rustfmt rust-src
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends chromium debootstrap gcc-aarch64-linux-gnu libc6-dev-arm64-cross \
            libpython3-testsuite procps python3-pip python3-venv
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Run
        env:
          COMMAND: ${{ inputs.command }}
        run: bash -c "$COMMAND"
      - if: inputs.artifacts != ''
        uses: actions/upload-artifact@v6
        with:
          name: release
          path: ${{ inputs.artifacts }}
          if-no-files-found: error
