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
    - id: setup
      uses: ./.github/actions/setup
    - run: sudo --preserve-env=PERCH_TEST_CACHE env "PATH=$PATH" .ci/run
    - name: Make the components readable for the cache
      run: sudo chown -R "$USER" "$PERCH_TEST_CACHE"
    - if: steps.setup.outputs.missing-cache-key
      uses: actions/cache/save@v4
      with:
        path: ${{ runner.temp }}/perch-test
        key: ${{ steps.setup.outputs.missing-cache-key }}
    - if: failure()
      uses: actions/upload-artifact@v4
      with: {name: logs, path: .suites, include-hidden-files: true}
