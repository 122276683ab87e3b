#!/usr/bin/env bash
# Turns the machine into a kubeadm node that has only etcd and an API server, and imports their manifests into a repository.
set -euo pipefail
mkdir -p /etc/systemd/system/kubelet.service.d /etc/cni/net.d
cat >/etc/systemd/system/kubelet.service.d/kubeadm.conf <<'END'
[Service]
EnvironmentFile=/var/lib/kubelet/kubeadm-flags.env
ExecStart=
ExecStart=/usr/bin/kubelet --config=/var/lib/kubelet/config.yaml --kubeconfig=/etc/kubernetes/kubelet.conf $KUBELET_KUBEADM_ARGS
END
# A Node is ready only with a network configuration, although no Pod uses it.
echo '{"cniVersion": "1.0.0", "name": "unused", "plugins": [{"type": "loopback"}]}' >/etc/cni/net.d/unused.conflist
dpkg -i /mnt/perch.deb
echo 'health: {soak: 5s, deadline: 7m, rehearse: true}' >>/etc/perch/perch.yaml
/mnt/kubeadm init --config /mnt/kubeadm.yaml
perch init /srv/fleet
git init -q /srv/fleet
