name: Network policies
on: pull_request
permissions:
  contents: read
jobs:
  check:
    runs-on: ubuntu-24.04
    steps:
    - uses: actions/checkout@v5
    - uses: actions/setup-go@v6
      with: {go-version: stable, cache: false}
    - run: go install github.com/bulkhead-firewall/bulkhead/cmd/bulkhead@latest
    - run: bulkhead policy lint -f network/ -f cluster.yaml
    - run: bulkhead policy test -f network/ -f cluster.yaml
