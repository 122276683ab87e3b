name: Set up the tests
description: Installs Go and micromamba, and restores the components of the test nodes.
outputs:
  missing-cache-key:
    description: The key under which to save the components. It is empty if they were restored.
    value: ${{ steps.components.outputs.cache-hit != 'true' && steps.components.outputs.cache-primary-key || '' }}
runs:
  using: composite
  steps:
  - uses: actions/setup-go@v6
    with:
      go-version-file: go.mod
      cache: false # The tests run as root, which has its own caches.
  - uses: mamba-org/setup-micromamba@v2
    with: {init-shell: none}
  - name: Let debootstrap verify Debian's mirrors
    shell: bash
    run: sudo apt-get update -q && sudo apt-get install -q -y debian-archive-keyring
  # Only the CI workflow saves the cache, because a single shard may build just a part of the components.
  - id: components
    uses: actions/cache/restore@v4
    with:
      path: ${{ runner.temp }}/perch-test
      key: components-${{ hashFiles('test/framework/components/**') }}
  - name: Use the cache directory
    shell: bash
    run: echo "PERCH_TEST_CACHE=$RUNNER_TEMP/perch-test" >> "$GITHUB_ENV"
