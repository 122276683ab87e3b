# The deb and the rpm of one architecture; packaging/build.sh lays out what is named here, and runs nfpm in that folder.
name: perch
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: none # packaging/version.sh has made it fit for both
release: "1"
section: admin
priority: optional
maintainer: perch maintainers <perch-gitops@users.noreply.github.com>
vendor: perch-gitops
homepage: https://github.com/perch-gitops/perch
license: Apache-2.0
description: |-
  GitOps agent for the static Pods of a Kubernetes node
  perch keeps the static Pods of a Kubernetes node, its control plane first of
  all, at what a Git repository says, and puts the last good revision back when
  a new one does not get healthy. It needs no API server for that: it is what
  brings the API server up.

  It does nothing until /etc/perch/perch.yaml names a repository.
changelog: changelog.yaml

scripts:
  preinstall: maintainer/preinst
  postinstall: maintainer/postinst
  preremove: maintainer/prerm
  postremove: maintainer/postrm

rpm:
  buildhost: localhost # not the machine's: the same everywhere
  compression: gzip:9
deb:
  compression: gzip:9

contents:
- {src: perch, dst: /usr/bin/perch, file_info: {mode: 0755}}
- {src: perch.service, dst: /usr/lib/systemd/system/perch.service, file_info: {mode: 0644}}

# It holds no secrets, only the names of their files, which perch wants to be 0600.
- {dst: /etc/perch, type: dir, file_info: {mode: 0755}}
- {src: perch.yaml, dst: /etc/perch/perch.yaml, type: config|noreplace, file_info: {mode: 0644}}

- {src: man1/*, dst: /usr/share/man/man1/, file_info: {mode: 0644}}
- {src: man5/*, dst: /usr/share/man/man5/, file_info: {mode: 0644}}
- {src: perch.bash, dst: /usr/share/bash-completion/completions/perch, file_info: {mode: 0644}}
- {src: perch.fish, dst: /usr/share/fish/vendor_completions.d/perch.fish, file_info: {mode: 0644}}

# Where the README's links lead.
- {src: docs, dst: /usr/share/doc/perch/docs, type: tree}
- {src: examples, dst: /usr/share/doc/perch/examples, type: tree}
- {src: SECURITY.md, dst: /usr/share/doc/perch/SECURITY.md, file_info: {mode: 0644}}

# What only one kind of distribution has, calls by another name or, as rpm, wants to know about: documentation may be left out.
- {src: _perch, dst: /usr/share/zsh/vendor-completions/_perch, packager: deb, file_info: {mode: 0644}}
- {src: sbom.cdx.json, dst: /usr/share/doc/perch/sbom.cdx.json, packager: deb, file_info: {mode: 0644}}
- {src: README.md, dst: /usr/share/doc/perch/README.md, packager: deb, file_info: {mode: 0644}}
- {src: copyright, dst: /usr/share/doc/perch/copyright, packager: deb, file_info: {mode: 0644}}
- {src: CHANGELOG.md.gz, dst: /usr/share/doc/perch/changelog.gz, packager: deb, file_info: {mode: 0644}}
- {src: lintian-overrides, dst: /usr/share/lintian/overrides/perch, packager: deb, file_info: {mode: 0644}}

- {src: _perch, dst: /usr/share/zsh/site-functions/_perch, packager: rpm, file_info: {mode: 0644}}
- {dst: /usr/share/doc/perch, type: dir, packager: rpm, file_info: {mode: 0755}}
- {src: sbom.cdx.json, dst: /usr/share/doc/perch/sbom.cdx.json, type: doc, packager: rpm, file_info: {mode: 0644}}
- {src: README.md, dst: /usr/share/doc/perch/README.md, type: doc, packager: rpm, file_info: {mode: 0644}}
- {src: CHANGELOG.md, dst: /usr/share/doc/perch/CHANGELOG.md, type: doc, packager: rpm, file_info: {mode: 0644}}
- {dst: /usr/share/licenses/perch, type: dir, packager: rpm, file_info: {mode: 0755}}
- {src: LICENSE, dst: /usr/share/licenses/perch/LICENSE, type: license, packager: rpm, file_info: {mode: 0644}}
