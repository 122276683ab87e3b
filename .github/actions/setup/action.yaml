name: Set up the tests
description: Installs Go and micromamba, and restores Go's caches and the components of the test nodes.
inputs:
  job:
    description: The job of .ci/run whose caches to restore.
    default: nodes
outputs:
  missing-components-key:
    description: The key under which to save the components. It is empty if they were restored.
    value: ${{ steps.components.outputs.cache-hit != 'true' && steps.components.outputs.cache-primary-key || '' }}
  missing-go-key:
    description: The key under which to save Go's caches. It is empty if they were restored.
    value: ${{ steps.go.outputs.cache-hit != 'true' && steps.go.outputs.cache-primary-key || '' }}
runs:
  using: composite
  steps:
  - uses: actions/setup-go@v6
    with:
      go-version-file: go.mod
      cache: false # Its single key would hold only what the fastest job has compiled.
  - uses: mamba-org/setup-micromamba@v2
    with: {init-shell: none}
  - name: Let debootstrap verify Debian's mirrors
    shell: bash
    run: sudo apt-get update -q && sudo apt-get install -q -y debian-archive-keyring
  # Only the CI workflow saves the caches, because a single shard may build just a part of the components.
  - id: components
    uses: actions/cache/restore@v4
    with:
      path: ${{ runner.temp }}/perch-test
      key: components-${{ inputs.job }}-${{ hashFiles('test/framework/components/**', 'test/lint.sh') }}
      restore-keys: components-${{ inputs.job }}-${{ hashFiles('test/framework/components/**', 'test/lint.sh') }}-partial-
  # Nearly all compile time goes to dependencies, so the cache is renewed only when they change.
  - id: go
    uses: actions/cache/restore@v4
    with:
      path: ${{ runner.temp }}/go
      key: go-${{ inputs.job }}-${{ hashFiles('**/go.mod') }}
      restore-keys: go-${{ inputs.job }}-
  - name: Use the cache directories
    shell: bash
    run: |
      mkdir -p "$RUNNER_TEMP/perch-test" "$RUNNER_TEMP/go"
      {
        echo "PERCH_TEST_CACHE=$RUNNER_TEMP/perch-test"
        echo "GOCACHE=$RUNNER_TEMP/go/build"
        echo "GOMODCACHE=$RUNNER_TEMP/go/mod"
      } >> "$GITHUB_ENV"
