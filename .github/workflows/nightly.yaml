name: Nightly
on:
  schedule:
  - cron: 17 2 * * *
  workflow_dispatch:
permissions: {contents: read}
jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      shards: ${{ steps.list.outputs.shards }}
    steps:
    - uses: actions/checkout@v5
      with: {persist-credentials: false}
    - uses: actions/setup-go@v6
      with: {go-version-file: go.mod}
    - id: list
      shell: bash
      run: |
        shards=$(make --silent shard-names | jq --raw-input . | jq --slurp --compact-output .)
        echo "shards=$shards" >> "$GITHUB_OUTPUT"
  shard:
    name: ${{ matrix.shard }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        shard: ${{ fromJSON(needs.list.outputs.shards) }}
    env:
      SHARD: ${{ matrix.shard }}
    steps:
    - uses: actions/checkout@v5
      with:
        fetch-depth: 0 # The compatibility tests build the released commits.
        persist-credentials: false
    - uses: ./.github/actions/setup
    - run: sudo --preserve-env=PERCH_TEST_CACHE,GOCACHE,GOMODCACHE env "PATH=$PATH" make release-check SHARDS="$SHARD"
    - if: always()
      uses: actions/upload-artifact@v4
      with:
        name: ${{ matrix.shard }}
        path: .suites
        include-hidden-files: true
