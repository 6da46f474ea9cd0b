name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  slow:
    strategy:
      fail-fast: false
      matrix:
        command:
          - .ci/run --slow
          - tests/build/release/dependencies --advisories
          - tests/build/release/semver
    uses: ./.github/workflows/run.yml
    with:
      command: ${{ matrix.command }}
