name: CI

on:
  push:
    branches: [main]
  pull_request:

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
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # releases are built from the commit, and upgrade tests from earlier ones
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version: stable
          cache: false # the tests run as root, with root's cache
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      - name: Lint and test
        run: |
          sudo git config --global --add safe.directory "$PWD"
          sudo env "PATH=$PATH" CI=true .ci/run
