#cloud-config
# Installs perch on Debian or Ubuntu, and sets it up. See README.md.
write_files:
- path: /etc/perch/token
  permissions: "0600"
  content: REPLACE-WITH-A-READ-ONLY-TOKEN
- path: /usr/local/sbin/install-perch
  permissions: "0755"
  content: |
    #!/bin/sh
    # Usage: install-perch VERSION FLAG... The flags are passed to perch setup.
    set -eu
    version=$1
    shift
    release=https://github.com/perch-gitops/perch/releases/download/v$version
    package=perch_${version}_linux_$(dpkg --print-architecture).deb
    directory=$(mktemp -d)
    trap 'rm -rf "$directory"' EXIT
    cd "$directory"
    curl -fsSL --retry 5 -O "$release/$package" -O "$release/SHA256SUMS"
    sha256sum --check --ignore-missing SHA256SUMS
    DEBIAN_FRONTEND=noninteractive apt-get install -q -y -o DPkg::Lock::Timeout=300 "./$package"
    perch setup "$@"
runcmd:
# Join the node to its cluster before this command.
- /usr/local/sbin/install-perch 0.8.0 --url https://git.example.com/fleet.git --token-file /etc/perch/token
