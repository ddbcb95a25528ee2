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
    name: ${{ matrix.part }}
    strategy:
      fail-fast: false
      matrix:
        part: [checks, test, race, test-programs, test-platforms]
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
          cache: false # each part compiles something else, so it has its own cache below
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 26
      - uses: actions/cache@0057852bfaa89a56745cba8c7296529d2fc39830 # v4.3.0
        with:
          path: ${{ runner.temp }}/cache
          key: ${{ matrix.part }}-${{ hashFiles('.go-version', '**/go.sum', 'Makefile', 'test/kube/programs.sh') }}
      - name: Run
        env:
          CACHE: ${{ runner.temp }}/cache
          PART: ${{ matrix.part }}
        run: |
          sudo git config --global --add safe.directory "$PWD"
          sudo env "PATH=$PATH" CI=true "GOCACHE=$CACHE/build" "GOMODCACHE=$CACHE/modules" "STATICCHECK_CACHE=$CACHE/staticcheck" \
            "KUBE_BIN=$CACHE/kube" .ci/run "$PART"
          sudo chown -R "$USER" "$CACHE" # the cache is saved without root
