name: Release
on:
  push:
    tags: [v*]
  release:
    types: [released] # This omits drafts and pre-releases.
  workflow_dispatch: # Signs the repositories again, for example with an extended key.
permissions: {contents: read}
jobs:
  release:
    if: github.event_name == 'push'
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
  # Only this job gets the signing key, and it compiles nothing. Without the key, it does nothing.
  repositories:
    if: github.event_name != 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: signing
    permissions:
      contents: read
      attestations: read
    env:
      HAS_KEY: ${{ secrets.REPOSITORY_SIGNING_KEY != '' }}
    outputs:
      artifact: ${{ steps.upload.outputs.artifact_id }}
    steps:
    - uses: actions/checkout@v5
      with: {persist-credentials: false}
    - if: env.HAS_KEY == 'true'
      run: sudo test/needs.sh repositories
    # Whoever can replace a package of a release can also replace its checksum, but not its attestation.
    - name: Download and verify all published releases
      if: env.HAS_KEY == 'true'
      env:
        GH_TOKEN: ${{ github.token }}
      run: |
        tags=$(gh release list --exclude-drafts --exclude-pre-releases --limit 1000 --json tagName --jq '.[].tagName')
        for tag in $tags; do
          gh release download "$tag" --dir "dist/releases/$tag" --pattern '*.deb' --pattern '*.rpm' --pattern SHA256SUMS
          for package in "dist/releases/$tag"/*.{deb,rpm}; do
            gh attestation verify "$package" --repo "$GITHUB_REPOSITORY" --source-ref "refs/tags/$tag" \
              --signer-workflow "$GITHUB_REPOSITORY/.github/workflows/release.yaml"
          done
        done
    - name: Sign the repositories
      if: env.HAS_KEY == 'true'
      env:
        SIGNING_KEY: ${{ secrets.REPOSITORY_SIGNING_KEY }}
      run: |
        GNUPGHOME=$(mktemp -d)
        export GNUPGHOME
        trap 'gpgconf --kill all; rm -rf "$GNUPGHOME"' EXIT
        gpg --batch --import <<< "$SIGNING_KEY"
        fingerprint=$(gpg --list-secret-keys --with-colons | awk -F: '$1 == "fpr" {print $10; exit}')
        make repositories KEY="$fingerprint" RELEASES='dist/releases/*'
    - id: upload
      if: env.HAS_KEY == 'true'
      uses: actions/upload-pages-artifact@v4
      with: {path: dist/repositories}
  publish:
    needs: repositories
    if: needs.repositories.outputs.artifact != ''
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    concurrency: pages
    environment: github-pages
    permissions:
      pages: write
      id-token: write # Proves to GitHub Pages which workflow deploys.
    steps:
    - uses: actions/deploy-pages@v4
