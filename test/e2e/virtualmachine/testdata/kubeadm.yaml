apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: 10.0.2.15}
nodeRegistration:
  kubeletExtraArgs:
  - {name: rotate-certificates, value: "false"} # No controller manager would sign the request.
patches: {directory: /mnt/patches}
skipPhases: [preflight, control-plane/controller-manager, control-plane/scheduler, wait-control-plane, show-join-command]
timeouts: {kubernetesAPICall: 7m}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: ${VERSION}
encryptionAlgorithm: ECDSA-P256
dns: {disabled: true}
proxy: {disabled: true}
apiServer:
  extraArgs:
  - {name: etcd-healthcheck-timeout, value: 30s}
  - {name: etcd-readycheck-timeout, value: 30s}
  - {name: shutdown-watch-termination-grace-period, value: 2s}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
makeIPTablesUtilChains: false
