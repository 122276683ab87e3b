apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint:
  advertiseAddress: {{.IP}}
  bindPort: {{.APIServer}}
nodeRegistration:
  name: {{.Name}}
  criSocket: {{.CRIEndpoint}}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.36.3
controlPlaneEndpoint: {{.Member.Endpoint}}
encryptionAlgorithm: ECDSA-P256
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: UpgradeConfiguration
apply:
  kubernetesVersion: v1.37.3
  forceUpgrade: true
  # The first wants a Pod network for its Job, and pulls images; the second has images that are of no use here.
  skipPhases: [preflight, addon]
