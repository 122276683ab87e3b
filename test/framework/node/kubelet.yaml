apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
staticPodPath: {{.StaticPodPath}}
fileCheckFrequency: {{.FileCheckFrequency}}
port: {{.Kubelet}}
healthzBindAddress: 127.0.0.1
healthzPort: {{.KubeletHealthz}}
containerRuntimeEndpoint: {{.CRIEndpoint}}
podLogsDir: {{.Dir}}/pods-logs
volumePluginDir: {{.Dir}}/volume-plugins
resolvConf: {{.Dir}}/resolv.conf
{{- if .Member}}
# So that a node which is gone is known to be within seconds. A kubelet renews its Lease four times in this time.
nodeLeaseDurationSeconds: 8
nodeStatusUpdateFrequency: 5s
{{- if .Member.PodSubnet}}
clusterDNS: [10.96.0.10]
clusterDomain: cluster.local
{{- end}}
{{- end}}
{{- if .Standalone}}
authentication:
  anonymous: {enabled: false}
  webhook: {enabled: false}
  x509: {clientCAFile: {{.PKI}}/ca.crt}
authorization: {mode: AlwaysAllow}
{{- else}}
authentication:
  anonymous: {enabled: false}
  webhook: {enabled: true}
  x509: {clientCAFile: {{.PKI}}/ca.crt}
authorization: {mode: Webhook}
{{- end}}
# All below lets a kubelet run where it does not own the machine: it takes the cgroups as they are, keeps its hands off iptables,
# and never evicts a Pod or deletes an image because somebody else fills the disk.
failCgroupV1: false
failSwapOn: false
cgroupDriver: cgroupfs
cgroupsPerQOS: false
enforceNodeAllocatable: []
localStorageCapacityIsolation: false
makeIPTablesUtilChains: false
oomScoreAdj: 0
evictionHard: {nodefs.available: "0%"}
imageGCHighThresholdPercent: 100
imageGCLowThresholdPercent: 99
