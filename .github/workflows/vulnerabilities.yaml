name: Vulnerabilities
on:
  pull_request:
    paths: [go.mod, go.sum, packaging/toolchain]
  schedule:
  - cron: 43 5 * * *
  workflow_dispatch:
permissions: {contents: read}
jobs:
  govulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
    - uses: actions/checkout@v5
      with: {persist-credentials: false}
    - uses: actions/setup-go@v6
      with: {go-version-file: go.mod}
    - run: make vulncheck
