# This workflow promotes each commit on main to production once staging has run it for ten minutes.
# Copy it to .github/workflows/promote.yaml, and ../monorepo/promote.sh to the root of the repository.
#
# Create the environment production, restrict it to main, and give it required reviewers and these secrets:
#   STAGING_KUBECONFIG, PRODUCTION_KUBECONFIG   kubeconfigs that may read Nodes and Leases
#   PROMOTION_KEY                               a deploy key, which a ruleset makes the only writer of the branch production
name: promote
on:
  push:
    branches: [main]
permissions: {contents: read}
concurrency: promote
env:
  PERCH_VERSION: 0.11.0
  PERCH_RELEASES: https://github.com/perch-gitops/perch/releases/download
jobs:
  promote:
    runs-on: self-hosted # The runner must reach both API servers.
    environment: production
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0 # perch searches the history for the last change to each cluster.
        ssh-key: ${{ secrets.PROMOTION_KEY }}
    - name: Install perch
      working-directory: ${{ runner.temp }}
      run: |
        archive=perch_${PERCH_VERSION}_linux_amd64.tar.gz
        curl -fsSL -O "$PERCH_RELEASES/v$PERCH_VERSION/$archive" -O "$PERCH_RELEASES/v$PERCH_VERSION/SHA256SUMS"
        sha256sum --check --ignore-missing SHA256SUMS
        tar -xzf "$archive" bin/perch
        echo "$PWD/bin" >> "$GITHUB_PATH"
    - name: Promote
      env:
        STAGING: ${{ secrets.STAGING_KUBECONFIG }}
        PRODUCTION: ${{ secrets.PRODUCTION_KUBECONFIG }}
      run: |
        umask 077
        export STAGING_KUBECONFIG="$RUNNER_TEMP/staging.conf" PRODUCTION_KUBECONFIG="$RUNNER_TEMP/production.conf"
        printf '%s\n' "$STAGING" > "$STAGING_KUBECONFIG"
        printf '%s\n' "$PRODUCTION" > "$PRODUCTION_KUBECONFIG"
        ./promote.sh "$GITHUB_SHA"
