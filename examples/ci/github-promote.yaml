# This workflow promotes each commit on main to the clusters that it affects, once staging has run it for ten minutes.
# Copy it to .github/workflows/promote.yaml, and ../monorepo/promote.sh to the root of the repository.
#
# For each of CLUSTERS, create an environment of that name, restrict it to main, and give it required reviewers and these secrets:
#   STAGING_KUBECONFIG, PRODUCTION_KUBECONFIG   kubeconfigs that may read Nodes and Leases, in staging and in that cluster
#   PROMOTION_KEY                               a deploy key, which a ruleset makes the only writer of the cluster's branch
# If staging or that cluster has hosts without a Node, also set the variable STAGING_SKIP or PRODUCTION_SKIP, as in: etcd-1,etcd-2
name: promote
on:
  push:
    branches: [main]
  workflow_dispatch: # A run that you start by hand asks for the approval of every cluster.
permissions: {contents: read}
# Keep this on the whole workflow. Otherwise a revert could be found unnecessary while the promotion of its change is under way.
# A run that waits for an approval delays the later ones, so reject a promotion that you want to postpone.
concurrency: promote
env:
  CLUSTERS: production # Separate the names with spaces, as in: production-eu production-us
  PERCH_VERSION: 0.12.0
  PERCH_RELEASES: https://github.com/perch-gitops/perch/releases/download
jobs:
  select:
    runs-on: ubuntu-latest # Nobody has approved this job, so keep it off the runner that gets the secrets.
    outputs:
      clusters: ${{ steps.select.outputs.clusters }}
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0 # perch searches the history for barriers.
    - name: Install perch
      working-directory: ${{ runner.temp }}
      run: |
        archive=perch_${PERCH_VERSION}_linux_amd64.tar.gz
        curl -fsSL -O "$PERCH_RELEASES/v$PERCH_VERSION/$archive" -O "$PERCH_RELEASES/v$PERCH_VERSION/SHA256SUMS"
        sha256sum --check --ignore-missing SHA256SUMS
        tar -xzf "$archive" bin/perch
        echo "$PWD/bin" >> "$GITHUB_PATH"
    - name: Select the clusters that need the commit
      id: select
      run: |
        pending=$CLUSTERS
        if [ "$GITHUB_EVENT_NAME" = push ]; then
          # shellcheck disable=SC2086 # Each cluster is an argument of its own.
          pending=$(./promote.sh --pending "$GITHUB_SHA" $CLUSTERS)
        fi
        list=
        for cluster in $pending; do list="$list,\"$cluster\""; done
        echo "clusters=[${list#,}]" | tee -a "$GITHUB_OUTPUT"
  promote:
    needs: select
    if: needs.select.outputs.clusters != '[]'
    strategy:
      fail-fast: false # A failure in one cluster must not cancel the wait for another.
      matrix:
        cluster: ${{ fromJSON(needs.select.outputs.clusters) }}
    runs-on: self-hosted # The runner must reach the API servers of staging and of the cluster.
    environment: ${{ matrix.cluster }}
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
        CLUSTER: ${{ matrix.cluster }}
        STAGING: ${{ secrets.STAGING_KUBECONFIG }}
        PRODUCTION: ${{ secrets.PRODUCTION_KUBECONFIG }}
        STAGING_SKIP: ${{ vars.STAGING_SKIP }}
        PRODUCTION_SKIP: ${{ vars.PRODUCTION_SKIP }}
      run: |
        umask 077
        export STAGING_KUBECONFIG="$RUNNER_TEMP/staging.conf" PRODUCTION_KUBECONFIG="$RUNNER_TEMP/production.conf"
        printf '%s\n' "$STAGING" > "$STAGING_KUBECONFIG"
        printf '%s\n' "$PRODUCTION" > "$PRODUCTION_KUBECONFIG"
        ./promote.sh "$GITHUB_SHA" "$CLUSTER"
