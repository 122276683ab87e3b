#!/usr/bin/env bash
# Has kubeadm write the manifests that the tests read: three nodes a version, the first as by kubeadm init, the others as by kubeadm join. Needs root,
# for kubeadm changes its root to a folder in which it writes to /etc/kubernetes.
# Usage: generate.sh OUT KUBEADM KUBERNETES-VERSION plain|ipv6
set -euo pipefail
out=$1 kubeadm=$2 version=$3 flavour=$4
root=$(mktemp -d) && trap 'rm -rf "$root"' EXIT
mkdir -p "$root"/etc/ssl/certs "$root"/etc/ca-certificates "$root"/usr/share/ca-certificates "$root"/usr/local/share/ca-certificates "$root"/tmp

address() { if [ "$flavour" = ipv6 ]; then echo "2001:db8::1$1"; else echo "192.0.2.1$1"; fi; }
url() { if [ "$flavour" = ipv6 ]; then echo "https://[$(address "$1")]:$2"; else echo "https://$(address "$1"):$2"; fi; }

members=
for i in 1 2 3; do
  members=${members:+$members,}cp-$i=$(url $i 2380)
  {
    cat <<EOF
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: "$(address $i)", bindPort: 6443}
nodeRegistration: {name: cp-$i}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $version
controlPlaneEndpoint: api.example.com:6443
EOF
    if [ "$flavour" = ipv6 ]; then
      cat <<EOF
imageRepository: registry.example.com/k8s
networking: {serviceSubnet: "fd00:1::/112,10.96.0.0/16", podSubnet: "fd00:2::/56,10.244.0.0/16"}
apiServer:
  extraArgs:
  - {name: audit-log-path, value: /var/log/kubernetes/audit.log}
  - {name: audit-policy-file, value: /etc/kubernetes/audit/policy.yaml}
  - {name: encryption-provider-config, value: /etc/kubernetes/enc/enc.yaml}
  - {name: service-account-issuer, value: "https://issuer.example.com"}
  - {name: service-account-issuer, value: "https://kubernetes.default.svc.cluster.local"}
  extraEnvs: [{name: GOMEMLIMIT, value: 2GiB}]
  extraVolumes:
  - {name: audit, hostPath: /etc/kubernetes/audit, mountPath: /etc/kubernetes/audit, readOnly: true, pathType: DirectoryOrCreate}
  - {name: audit-log, hostPath: /var/log/kubernetes, mountPath: /var/log/kubernetes, pathType: DirectoryOrCreate}
  - {name: enc, hostPath: /etc/kubernetes/enc, mountPath: /etc/kubernetes/enc, readOnly: true}
controllerManager: {extraArgs: [{name: bind-address, value: "::"}, {name: node-cidr-mask-size-ipv6, value: "64"}]}
scheduler: {extraArgs: [{name: bind-address, value: "$(address $i)"}]}
EOF
    fi
  } > "$root/kubeadm.yaml"
  rm -rf "$root/etc/kubernetes"
  for phase in 'etcd local' 'control-plane all'; do
    "$kubeadm" init phase $phase --config /kubeadm.yaml --rootfs "$root" > "$root/log" 2>&1 || { cat "$root/log"; exit 1; }
  done
  # kubeadm join asks a running etcd who its members are, and then writes no more than this (getEtcdCommand in cmd/kubeadm/app/phases/etcd/local.go).
  [ $i = 1 ] || sed -i -E "s|^( *)- --initial-cluster=.*|\1- --initial-cluster=$members\n\1- --initial-cluster-state=existing|" "$root/etc/kubernetes/manifests/etcd.yaml"
  mkdir -p "$out/cp-$i" && cp "$root"/etc/kubernetes/manifests/*.yaml "$out/cp-$i/"
done
