name: Vulnerabilities

# govulncheck reads a database on the network, whose answer changes without a commit. It is therefore not part of .ci/run.
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 5 * * 1"

permissions:
  contents: read

jobs:
  govulncheck:
    strategy:
      fail-fast: false
      matrix:
        module: [".", deploy/release] # the programs, and the tool that publishes them
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: actions/setup-go@44694675825211faa026b3c33043df3e48a5fa00 # v6.0.0
        with:
          go-version-file: .go-version
      - name: Check the code that the module calls
        working-directory: ${{ matrix.module }}
        env:
          CGO_ENABLED: "0"
        run: go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 -tags grpcnotrace ./...
