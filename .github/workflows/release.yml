# Builds the artifacts of a tag and attaches them to the run. It publishes nothing.
name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  checks:
    uses: ./.github/workflows/run.yml
    with:
      command: .ci/run
      minutes: 90
  artifacts:
    needs: checks
    uses: ./.github/workflows/run.yml
    with:
      command: products/packages/release /tmp/release
      artifacts: /tmp/release
