name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # by a release

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90 # the first run also builds Kubernetes for the test cluster
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          fetch-depth: 0 # releases are built from the commit, and upgrade tests from earlier ones
          persist-credentials: false
      - uses: actions/setup-go@44694675825211faa026b3c33043df3e48a5fa00 # v6.0.0
        with:
          go-version-file: .go-version
          cache: false # the tests run as root, with root's cache
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 22
      - name: Lint and test
        run: |
          sudo git config --global --add safe.directory "$PWD"
          sudo env "PATH=$PATH" CI=true .ci/run
