name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  checks:
    uses: ./.github/workflows/run.yml
    with:
      command: .ci/run ${{ github.event.pull_request && format('--since {0}', github.event.pull_request.base.sha) || '' }}
      minutes: 90
