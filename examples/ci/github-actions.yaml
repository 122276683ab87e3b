# This workflow validates each pull request to a fleet repository and posts a summary of its effect.
# Copy it to .github/workflows/perch.yaml. If the fleet file lists no nodes, add --nodes FILE to both commands.
name: perch
on:
  pull_request:
  merge_group: # A merge queue checks the change again, on top of those that are ahead of it.
permissions: {contents: read, pull-requests: write}
env:
  # Use the version that your nodes run, so that CI applies the same checks as they do.
  PERCH_VERSION: 0.12.0
  PERCH_RELEASES: https://github.com/perch-gitops/perch/releases/download
jobs:
  fleet:
    runs-on: ubuntu-latest
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0 # perch needs the base commit of the pull request.
        persist-credentials: false
    - name: Install perch
      working-directory: ${{ runner.temp }}
      run: |
        archive=perch_${PERCH_VERSION}_linux_amd64.tar.gz
        curl -fsSL -O "$PERCH_RELEASES/v$PERCH_VERSION/$archive" -O "$PERCH_RELEASES/v$PERCH_VERSION/SHA256SUMS"
        sha256sum --check --ignore-missing SHA256SUMS
        tar -xzf "$archive" bin/perch
        echo "$PWD/bin" >> "$GITHUB_PATH"
    - name: Summarize the change
      env:
        BASE: ${{ github.event.merge_group.base_sha || format('origin/{0}', github.base_ref) }}
      # HEAD is the pull request merged into its base. Only a usage error, which is exit code 2, ends the job here.
      run: |
        perch diff "$BASE" HEAD . -o markdown > "$RUNNER_TEMP/perch.md" || [ $? -ne 2 ]
        cat "$RUNNER_TEMP/perch.md" >> "$GITHUB_STEP_SUMMARY"
    - name: Post the summary
      # The token of a pull request from a fork is read-only, and a merge queue has no pull request to comment on.
      if: github.event.pull_request.head.repo.full_name == github.repository
      env:
        GH_TOKEN: ${{ github.token }}
        NUMBER: ${{ github.event.number }}
      # All workflows comment as the same user, so a hidden marker identifies the comment that this job may update.
      run: |
        export MARKER="<!-- perch: $GITHUB_WORKFLOW_REF $GITHUB_JOB -->"
        { printf '%s\n\n' "$MARKER"; cat "$RUNNER_TEMP/perch.md"; } > "$RUNNER_TEMP/comment.md"
        comments=$GITHUB_API_URL/repos/$GITHUB_REPOSITORY/issues/$NUMBER/comments
        own=$(gh api "$comments" --paginate --jq '.[] | select(.user.type == "Bot" and (.body | startswith(env.MARKER))) | .url')
        if [ -n "$own" ]; then
          gh api "$(tail -n 1 <<< "$own")" --method PATCH --silent --field "body=@$RUNNER_TEMP/comment.md"
        else
          gh api "$comments" --method POST --silent --field "body=@$RUNNER_TEMP/comment.md"
        fi
    - name: Fail if a node would refuse the change
      env:
        BASE: ${{ github.event.merge_group.base_sha || format('origin/{0}', github.base_ref) }}
      # Each changed component also checks its flags in its own image. Log in to a private registry before this step.
      run: perch validate . --since "$BASE" --check-flags docker
