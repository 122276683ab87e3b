name: CI
on:
  pull_request:
  push:
    branches: [main]
permissions: {contents: read}
concurrency:
  group: ci-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: true
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@v5
      with:
        fetch-depth: 0 # The linters and the compatibility tests need the history.
        persist-credentials: false
    - uses: ./.github/actions/setup
      with: {cache-key: ci}
    - run: sudo --preserve-env=PERCH_TEST_CACHE env "PATH=$PATH" .ci/run
    - name: Make the components readable for the cache
      run: sudo chown -R "$USER" "$PERCH_TEST_CACHE"
    - if: failure()
      uses: actions/upload-artifact@v4
      with: {name: logs, path: .suites, include-hidden-files: true}
