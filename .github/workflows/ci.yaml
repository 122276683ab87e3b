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
  check:
    name: ${{ matrix.job }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        job: [nodes, cluster, test, verify, compute, race]
    env:
      JOB: ${{ matrix.job }}
    steps:
    - uses: actions/checkout@v5
      with:
        fetch-depth: 0 # The linters and the compatibility tests need the history.
        persist-credentials: false
    - id: setup
      uses: ./.github/actions/setup
      with:
        job: ${{ matrix.job }}
    - run: sudo --preserve-env=PERCH_TEST_CACHE,GOCACHE,GOMODCACHE env "PATH=$PATH" .ci/run "$JOB"
    - name: Make the caches readable
      run: |
        sudo rm -rf "$PERCH_TEST_CACHE"/images-* # Their files would lose their owner.
        sudo chown -R "$USER" "$PERCH_TEST_CACHE" "$RUNNER_TEMP/go"
    - if: steps.setup.outputs.missing-components-key
      uses: actions/cache/save@v4
      with:
        path: ${{ runner.temp }}/perch-test
        key: ${{ steps.setup.outputs.missing-components-key }}
    - if: steps.setup.outputs.missing-go-key
      uses: actions/cache/save@v4
      with:
        path: ${{ runner.temp }}/go
        key: ${{ steps.setup.outputs.missing-go-key }}
    - if: failure()
      uses: actions/upload-artifact@v4
      with:
        name: logs-${{ matrix.job }}
        path: .suites
        include-hidden-files: true
