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
    # A failed job saves its caches too, or each attempt would compile Kubernetes again. They may be incomplete, so they get
    # a key that a later job replaces. Pull requests read the caches of main, and would only use up the quota with their own.
    - id: save
      name: Prepare the caches
      if: ${{ !cancelled() && github.ref == 'refs/heads/main' && steps.setup.outcome == 'success' }}
      env:
        KEY_SUFFIX: ${{ job.status != 'success' && format('-partial-{0}-{1}', github.run_id, github.run_attempt) || '' }}
      run: |
        echo "key-suffix=$KEY_SUFFIX" >> "$GITHUB_OUTPUT"
        sudo rm -rf "$PERCH_TEST_CACHE"/images-* # Their files would lose their owner.
        sudo chown -R "$USER" "$PERCH_TEST_CACHE" "$RUNNER_TEMP/go"
    - if: ${{ !cancelled() && steps.save.outcome == 'success' && steps.setup.outputs.missing-components-key != '' }}
      uses: actions/cache/save@v4
      with:
        path: ${{ runner.temp }}/perch-test
        key: ${{ steps.setup.outputs.missing-components-key }}${{ steps.save.outputs.key-suffix }}
    - if: ${{ !cancelled() && steps.save.outcome == 'success' && steps.setup.outputs.missing-go-key != '' }}
      uses: actions/cache/save@v4
      with:
        path: ${{ runner.temp }}/go
        key: ${{ steps.setup.outputs.missing-go-key }}${{ steps.save.outputs.key-suffix }}
    - if: failure()
      uses: actions/upload-artifact@v4
      with:
        name: logs-${{ matrix.job }}
        path: .suites
        include-hidden-files: true
