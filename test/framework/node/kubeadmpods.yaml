apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint:
  advertiseAddress: {{.IP}}
  bindPort: {{.APIServer}}
nodeRegistration:
  name: {{.Name}}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: {{.KubeadmVersion}}
certificatesDir: {{.PKI}}
etcd:
  local:
    dataDir: {{.EtcdDataDir}}
    imageTag: {{.KubeadmEtcdTag}}
{{- with .Member}}
    extraArgs:
    - {name: initial-cluster, value: "{{.EtcdMembers}}"}
    # Twice the default: three nodes share the processors of one machine, and an election for want of them shows nothing.
    - {name: heartbeat-interval, value: "200"}
    - {name: election-timeout, value: "2000"}
{{- end}}
controllerManager:
  extraArgs:
  - {name: secure-port, value: "{{.ControllerManager}}"}
{{- with .Member}}
  - {name: node-monitor-grace-period, value: {{.Grace}}}
  - {name: node-monitor-period, value: 1s}
{{- end}}
scheduler:
  extraArgs: [{name: secure-port, value: "{{.Scheduler}}"}]
