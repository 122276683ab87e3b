#!/usr/bin/env bash
# Usage: packaging/repositories.sh KEY OUTPUT RELEASE... Writes signed apt and dnf repositories to OUTPUT, which must not
# exist. KEY is the fingerprint of a secret key in the caller's GnuPG keyring. Each RELEASE is a directory with the
# packages and the SHA256SUMS of one release, and is not modified. Pre-releases are omitted.
set -euo pipefail
shopt -s nullglob
umask 022
export LC_ALL=C TZ=UTC

fail() {
  echo "repositories: $1" >&2
  exit 1
}

# check_key accepts only a fingerprint, because a name could select another key than the one that users have installed.
check_key() {
  [[ $key =~ ^[0-9A-Fa-f]{40}$ ]] || fail "invalid key \"$key\"; pass KEY=FINGERPRINT, as listed by gpg --list-secret-keys"
  sign --detach-sign </dev/null >/dev/null || fail "cannot sign with the key $key; import its secret key, or extend it if it has expired"
}

sign() {
  gpg --local-user "$key" --digest-algo SHA256 "$@"
}

# add_release DIRECTORY copies the packages that the checksum file lists, so a missing package is an error too.
add_release() {
  local release=$1 checksum name package count=0
  [ -f "$release/SHA256SUMS" ] || fail "$release has no SHA256SUMS; pass the output of make release, or a downloaded release"
  while read -r checksum name; do
    [[ $name =~ ^perch_([0-9]+\.[0-9]+\.[0-9]+)(-[0-9a-z.]+)?_linux_[0-9a-z]+\.(deb|rpm)$ ]] || continue
    count=$((count + 1))
    if [ -n "${BASH_REMATCH[2]}" ]; then
      echo "repositories: omitted the pre-release $name" >&2
    else
      add_package "$release/$name" "$checksum" "${BASH_REMATCH[1]}" "${BASH_REMATCH[3]}"
    fi
  done <"$release/SHA256SUMS"
  [ "$count" -gt 0 ] || fail "$release/SHA256SUMS lists no package"
  for package in "$release"/*.{deb,rpm}; do
    cut -d ' ' -f 3- "$release/SHA256SUMS" | grep -xF "${package##*/}" >/dev/null || fail "$package is not listed in SHA256SUMS"
  done
}

# add_package FILE CHECKSUM VERSION FORMAT verifies the copy that will be published, rather than the original.
add_package() {
  local file=$1 checksum=$2 version=$3 format=$4 identity
  local copy=$stage/$format/pool/${file##*/}
  [ -f "$file" ] || fail "$file is listed in SHA256SUMS, but is missing"
  [ ! -e "$copy" ] || fail "${file##*/} is in more than one release directory"
  install -D -m 0644 "$file" "$copy"
  [ "$(sha256sum <"$copy")" = "$checksum  -" ] || fail "$file does not match its checksum; download the release again"
  # apt and dnf ignore file names, so a renamed package could pass for another release.
  if [ "$format" = deb ]; then
    identity="$(dpkg-deb --field "$copy" Package) $(dpkg-deb --field "$copy" Version)"
  else
    identity=$(rpm --query --package --queryformat '%{NAME} %{VERSION}-%{RELEASE}' "$copy")
  fi
  [ "$identity" = "perch $version-1" ] || fail "$file contains $identity instead of perch $version-1"
}

# index_debs signs the index, which holds the checksum of each package. apt checks no signature in a deb (apt-secure(8)).
index_debs() (
  cd "$stage/deb"
  architectures=$(for deb in pool/*.deb; do dpkg-deb --field "$deb" Architecture; done | sort -u | xargs)
  for arch in $architectures; do
    mkdir -p "dists/stable/main/binary-$arch"
    apt-ftparchive --arch "$arch" packages pool >"dists/stable/main/binary-$arch/Packages"
  done
  option=APT::FTPArchive::Release
  index=$(apt-ftparchive -o "$option::Origin=perch" -o "$option::Label=perch" -o "$option::Suite=stable" -o "$option::Codename=stable" \
    -o "$option::Components=main" -o "$option::Architectures=$architectures" release dists/stable)
  sign --clearsign <<<"$index" >dists/stable/InRelease
)

# index_rpms signs each package for dnf's gpgcheck, and the index for its repo_gpgcheck.
index_rpms() {
  rpmsign --addsign --define "__gpg $(command -v gpg)" --define "_gpg_name $key" --define '_gpg_digest_algo sha256' \
    "$stage"/rpm/pool/*.rpm >/dev/null
  createrepo_c --quiet --no-database --general-compress-type gz "$stage/rpm"
  sign --armor --detach-sign "$stage/rpm/repodata/repomd.xml"
}

[ $# -ge 3 ] || { echo 'usage: packaging/repositories.sh KEY OUTPUT RELEASE...' >&2; exit 2; }
key=$1
output=$(realpath -m "$2")
shift 2
[ ! -e "$output" ] || fail "$output already exists; remove it first"
check_key

# The output appears only when it is complete, so that a failed run cannot be published.
mkdir -p "$(dirname "$output")"
stage=$(mktemp -d "$output.XXXXXX")
trap 'rm -rf "$stage"' EXIT
for release; do
  add_release "$release"
done
if [ ! -d "$stage/deb" ] || [ ! -d "$stage/rpm" ]; then
  fail 'found no release with a deb and an rpm; pre-releases do not count'
fi
index_debs
index_rpms
gpg --armor --export "$key" >"$stage/perch.asc"
chmod -R u=rwX,go=rX "$stage"
mv "$stage" "$output"
ls "$output"/*/pool/*
