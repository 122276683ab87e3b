# Checks each pull request of a fleet repository: what every node would run, and which Pods would restart where.
# Copy this to .github/workflows/perch.yaml, and keep nodes.yaml beside perch.yaml.
name: perch
on: pull_request
permissions: {contents: read}
env:
  # Write the version or commit that your nodes run: what it checks is then what they check.
  PERCH_VERSION: latest
jobs:
  fleet:
    runs-on: ubuntu-latest
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0 # perch reads the commit that the pull request is compared with
        persist-credentials: false
    - uses: actions/setup-go@v5
      with: {go-version: stable}
    - name: Install perch
      run: go install "github.com/perch-gitops/perch/cmd/perch@$PERCH_VERSION"
    - name: What every node would run, and whether it would refuse the change
      env:
        BASE: origin/${{ github.base_ref }}
      run: perch validate . --nodes nodes.yaml --since "$BASE"
    - name: Which Pods would restart
      env:
        BASE: origin/${{ github.base_ref }}
      # HEAD is the pull request merged into its base. The table is on the summary page of the run; 6 says that there are changes.
      run: |
        perch diff "$BASE" HEAD . --nodes nodes.yaml -o markdown >> "$GITHUB_STEP_SUMMARY" || [ $? -eq 6 ]
