# This workflow validates each pull request to a fleet repository and reports which Pods would restart on which nodes.
# Copy it to .github/workflows/perch.yaml. If the fleet file lists no nodes, add --nodes FILE to both commands.
name: perch
on: pull_request
permissions: {contents: read}
env:
  # Pin the version or commit that your nodes run, so that CI applies the same checks as they do.
  PERCH_VERSION: latest
jobs:
  fleet:
    runs-on: ubuntu-latest
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0 # perch needs the base commit of the pull request.
        persist-credentials: false
    - uses: actions/setup-go@v5
      with: {go-version: stable}
    - name: Install perch
      run: go install "github.com/perch-gitops/perch/cmd/perch@$PERCH_VERSION"
    - name: Validate the change for every node
      env:
        BASE: origin/${{ github.base_ref }}
      run: perch validate . --since "$BASE"
    - name: Report Pod restarts
      env:
        BASE: origin/${{ github.base_ref }}
      # HEAD is the pull request merged into its base. The table appears in the run summary. Exit code 6 means that
      # there are changes.
      run: |
        perch diff "$BASE" HEAD . -o markdown >> "$GITHUB_STEP_SUMMARY" || [ $? -eq 6 ]
