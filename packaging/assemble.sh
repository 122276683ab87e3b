#!/usr/bin/env bash
# Usage: packaging/assemble.sh VERSION PACKAGES DIST. Writes the files of a release and their checksums to DIST. PACKAGES
# holds the output of build.sh, and a directory darwin_ARCH for each macOS archive. The Linux archives and the system
# extensions are made from the deb, so that every format contains the same binary.
set -euo pipefail
shopt -s nullglob
umask 022
export LC_ALL=C TZ=UTC
version=${1#v}
packages=$2
dist=$3
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
mkdir -p "$dist"

# write_archive DIRECTORY FILE packs the content of a directory (https://reproducible-builds.org/docs/archives/).
write_archive() {
  (cd "$1" && tar --format=ustar --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner -cf - -- *) | gzip -9n >"$2"
}

# write_linux_archive ROOT FILE packs the files of a package for extraction into /usr/local.
write_linux_archive() {
  local prefix=$stage/prefix
  cp -r "$1/usr" "$prefix"
  sed -i 's|=/usr/bin/perch |=/usr/local/bin/perch |' "$prefix"/lib/systemd/system/*.service
  mv "$prefix/share/perch/perch.yaml" "$prefix/share/doc/perch"
  cp "$(dirname "$0")/../LICENSE" "$prefix/share/doc/perch"
  mv "$prefix/share/zsh/vendor-completions" "$prefix/share/zsh/site-functions"
  rm -r "$prefix/share/lintian"
  chmod -R u=rwX,go=rX "$prefix"
  write_archive "$prefix" "$2"
  rm -r "$prefix"
}

# write_extension ROOT SYSTEMD-ARCH FILE writes an image for systemd-sysext(8). The binary is static, so the image is
# valid for any distribution. mksquashfs takes all timestamps from SOURCE_DATE_EPOCH.
write_extension() {
  local image=$stage/image
  mkdir -p "$image/usr/lib/extension-release.d"
  cp -r "$1/usr" "$image"
  rm -r "$image/usr/share/lintian"
  printf 'ID=_any\nARCHITECTURE=%s\n' "$2" >"$image/usr/lib/extension-release.d/extension-release.perch"
  mksquashfs "$image" "$3" -noappend -all-root -no-xattrs -comp gzip -quiet -no-progress
  rm -r "$image"
}

# The files get uniform names, because GitHub would replace the "~" in the package version of a pre-release.
declare -A rpm_arch=([amd64]=x86_64 [arm64]=aarch64)
declare -A systemd_arch=([amd64]=x86-64 [arm64]=arm64)
for deb in "$packages"/*.deb; do
  arch=$(dpkg-deb --field "$deb" Architecture)
  name=$dist/perch_${version}_linux_$arch
  root=$stage/$arch
  dpkg-deb --extract "$deb" "$root"
  cp "$deb" "$name.deb"
  cp "$packages"/*."${rpm_arch[$arch]}".rpm "$name.rpm"
  cp "$root/usr/share/doc/perch/sbom.cdx.json" "$name.cdx.json"
  write_linux_archive "$root" "$name.tar.gz"
  write_extension "$root" "${systemd_arch[$arch]}" "$name.raw"
done
for directory in "$packages"/darwin_*; do
  write_archive "$directory" "$dist/perch_${version}_$(basename "$directory").tar.gz"
done
(cd "$dist" && sha256sum -- perch_* >SHA256SUMS)
