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
# Only a worker that reaches the API through a proxy Pod needs the next three files.
- path: /etc/kubernetes/standalone-kubelet.yaml
  content: |
    apiVersion: kubelet.config.k8s.io/v1beta1
    kind: KubeletConfiguration
    address: 127.0.0.1
    authentication: {anonymous: {enabled: false}, webhook: {enabled: false}}
    authorization: {mode: AlwaysAllow}
    staticPodPath: /etc/kubernetes/manifests
    cgroupDriver: systemd
- path: /etc/kubernetes/standalone-kubelet.conf
  content: |
    [Service]
    ExecStart=
    ExecStart=kubelet --config=/etc/kubernetes/standalone-kubelet.yaml
- path: /usr/local/sbin/join-through-proxy
  permissions: "0700"
  content: |
    #!/bin/sh
    # Usage: join-through-proxy VERSION FLAG... The arguments are passed to install-perch.
    set -eu
    # This is the host of kubeadm's controlPlaneEndpoint.
    endpoint=api.example.com
    echo "127.0.0.1 $endpoint" >> /etc/hosts

    # kubeadm join needs the proxy, so a kubelet without a cluster starts it.
    drop_in=/etc/systemd/system/kubelet.service.d/20-standalone.conf
    install -D -m 644 /etc/kubernetes/standalone-kubelet.conf "$drop_in"
    systemctl daemon-reload
    systemctl restart kubelet
    until curl -fs --noproxy '*' -o /dev/null http://127.0.0.1:10248/healthz; do sleep 1; done
    /usr/local/sbin/install-perch "$@" --start
    # If the newest commit breaks the proxy, this waits for the fix. kubeadm verifies the server afterward.
    until perch sync --wait && curl -ks --noproxy '*' -m 5 -o /dev/null "https://$endpoint:6443/readyz"; do sleep 10; done

    # The proxy keeps running while the kubelet changes over.
    systemctl stop perch
    systemctl stop kubelet
    rm "$drop_in"
    systemctl daemon-reload
    kubeadm join "$endpoint:6443" --token REPLACE-WITH-A-BOOTSTRAP-TOKEN --discovery-token-ca-cert-hash REPLACE-WITH-THE-HASH
    perch setup --start
runcmd:
# Join the node to its cluster before this command. On a worker with a proxy, replace it by the next one instead.
- /usr/local/sbin/install-perch 0.12.0 --url https://git.example.com/fleet.git --token-file /etc/perch/token
# - /usr/local/sbin/join-through-proxy 0.12.0 --url https://git.example.com/fleet.git --token-file /etc/perch/token --label role=worker
