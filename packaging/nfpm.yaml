# This file defines the deb and rpm packages for one architecture. packaging/build.sh stages the files listed here and
# runs nfpm in the staging directory.
name: perch
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: none # packaging/version.sh already produces a version that is valid for both formats.
release: "1"
section: admin
priority: optional
maintainer: perch maintainers <perch-gitops@users.noreply.github.com>
vendor: perch-gitops
homepage: https://github.com/perch-gitops/perch
license: Apache-2.0
description: |-
  GitOps agent for the static Pods of a Kubernetes node
  perch syncs the static Pods of a Kubernetes node, including its control plane,
  from a Git repository, and rolls back to the last good revision when a new one
  fails its health checks. It does not depend on an API server, so it can start
  and repair the API server itself.

  The agent is inactive until the node is set up with "perch setup".
changelog: changelog.yaml

scripts:
  preinstall: maintainer/preinst
  postinstall: maintainer/postinst
  preremove: maintainer/prerm
  postremove: maintainer/postrm

# Level 9 would take three times as long, and save about 1% of the size.
rpm:
  buildhost: localhost # A fixed value keeps the build reproducible.
  compression: gzip:7
deb:
  compression: gzip:7

contents:
- {src: perch, dst: /usr/bin/perch, file_info: {mode: 0755}}
- {src: perch.service, dst: /usr/lib/systemd/system/perch.service, file_info: {mode: 0644}}
- {src: perch-renew-certificates.service, dst: /usr/lib/systemd/system/perch-renew-certificates.service, file_info: {mode: 0644}}
- {src: perch-renew-certificates.timer, dst: /usr/lib/systemd/system/perch-renew-certificates.timer, file_info: {mode: 0644}}

# The configuration is world-readable because it contains only the paths of secret files, which must have mode 0600.
- {dst: /etc/perch, type: dir, file_info: {mode: 0755}}
- {src: perch.yaml, dst: /etc/perch/perch.yaml, type: config|noreplace, packager: rpm, file_info: {mode: 0644}}
# Every node edits the configuration, so as a conffile, any change to its comments would stop an upgrade at dpkg's prompt.
# postinst copies it instead (Debian Policy, 10.7.3).
- {src: perch.yaml, dst: /usr/share/perch/perch.yaml, packager: deb, file_info: {mode: 0644}}

- {dst: /usr/share/perch, type: dir, file_info: {mode: 0755}}
- {dst: /usr/share/perch/schemas, type: dir, file_info: {mode: 0755}}
- {src: schemas/*, dst: /usr/share/perch/schemas/, file_info: {mode: 0644}}
- {src: man1/*, dst: /usr/share/man/man1/, file_info: {mode: 0644}}
- {src: man5/*, dst: /usr/share/man/man5/, file_info: {mode: 0644}}
- {src: perch.bash, dst: /usr/share/bash-completion/completions/perch, file_info: {mode: 0644}}
- {src: perch.fish, dst: /usr/share/fish/vendor_completions.d/perch.fish, file_info: {mode: 0644}}

# The README links to these files.
- {src: docs, dst: /usr/share/doc/perch/docs, type: tree}
- {src: examples, dst: /usr/share/doc/perch/examples, type: tree}
- {src: SECURITY.md, dst: /usr/share/doc/perch/SECURITY.md, file_info: {mode: 0644}}

# The remaining entries differ between deb and rpm in presence, path or type. rpm needs the doc type to be able to
# exclude documentation.
- {src: _perch, dst: /usr/share/zsh/vendor-completions/_perch, packager: deb, file_info: {mode: 0644}}
- {src: sbom.cdx.json, dst: /usr/share/doc/perch/sbom.cdx.json, packager: deb, file_info: {mode: 0644}}
- {src: README.md, dst: /usr/share/doc/perch/README.md, packager: deb, file_info: {mode: 0644}}
- {src: copyright, dst: /usr/share/doc/perch/copyright, packager: deb, file_info: {mode: 0644}}
- {src: THIRD-PARTY-NOTICES, dst: /usr/share/doc/perch/THIRD-PARTY-NOTICES, packager: deb, file_info: {mode: 0644}}
- {src: CHANGELOG.md.gz, dst: /usr/share/doc/perch/changelog.gz, packager: deb, file_info: {mode: 0644}}
- {src: lintian-overrides, dst: /usr/share/lintian/overrides/perch, packager: deb, file_info: {mode: 0644}}

- {src: _perch, dst: /usr/share/zsh/site-functions/_perch, packager: rpm, file_info: {mode: 0644}}
- {dst: /usr/share/doc/perch, type: dir, packager: rpm, file_info: {mode: 0755}}
- {src: sbom.cdx.json, dst: /usr/share/doc/perch/sbom.cdx.json, type: doc, packager: rpm, file_info: {mode: 0644}}
- {src: README.md, dst: /usr/share/doc/perch/README.md, type: doc, packager: rpm, file_info: {mode: 0644}}
- {src: CHANGELOG.md, dst: /usr/share/doc/perch/CHANGELOG.md, type: doc, packager: rpm, file_info: {mode: 0644}}
- {dst: /usr/share/licenses/perch, type: dir, packager: rpm, file_info: {mode: 0755}}
- {src: LICENSE, dst: /usr/share/licenses/perch/LICENSE, type: license, packager: rpm, file_info: {mode: 0644}}
- {src: THIRD-PARTY-NOTICES, dst: /usr/share/licenses/perch/THIRD-PARTY-NOTICES, type: license, packager: rpm, file_info: {mode: 0644}}
