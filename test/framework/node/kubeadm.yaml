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
kubernetesVersion: {{.KubeadmVersion}}
certificatesDir: {{.PKI}}
apiServer:
  certSANs: ["127.0.0.1"{{with .Member}}, "{{.Switch.IP}}"{{end}}]
{{- with .Member}}
controlPlaneEndpoint: {{.Endpoint}}
{{- end}}
# Small keys: a node is made for minutes, and large ones take a second each.
encryptionAlgorithm: ECDSA-P256
