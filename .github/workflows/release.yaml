name: Release
on:
  push:
    tags: [v*]
permissions: {contents: read}
jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write # Creates the draft release.
      id-token: write # Signs the attestation.
      attestations: write
    env:
      TAG: ${{ github.ref_name }}
    steps:
    - uses: actions/checkout@v5
      with: {persist-credentials: false}
    - uses: actions/setup-go@v6
      with:
        go-version-file: go.mod
        cache: false # A release must not depend on what another workflow has cached.
    - run: sudo test/needs.sh release
    - run: make vulncheck
    - run: make release VERSION="$TAG"
    - uses: actions/attest-build-provenance@v3
      with: {subject-checksums: dist/SHA256SUMS}
    - name: Create a draft release
      env:
        GH_TOKEN: ${{ github.token }}
        IS_PRERELEASE: ${{ contains(github.ref_name, '-') }}
      run: >-
        gh release create "$TAG" dist/* --draft --verify-tag --prerelease="$IS_PRERELEASE" --title "perch $TAG"
        --notes "Read the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$TAG/CHANGELOG.md) before you upgrade."
