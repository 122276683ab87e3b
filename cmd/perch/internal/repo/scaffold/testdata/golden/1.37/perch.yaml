# The fleet file assigns overlays to nodes, and defines the variables that manifests use as ${node.KEY}.
apiVersion: perch/v1alpha1
kind: Fleet

# Before production, uncomment these settings and fill them in; see "Production checklist" in perch's manual.
# Encrypt the files in secrets/ with SOPS, for the nodes' keys and for one key that you keep off the nodes.
#
# agents:
# - nodeSelector: {matchLabels: {node-role.kubernetes.io/control-plane: ""}}
#   backup:
#     recipients: [age1...] # the key that you keep off the nodes, which opens the backups if all nodes are lost
#     destinations:
#     - s3:
#         url: https://s3.example.com/BUCKET
#         accessKeyIDFile: secrets/s3-id.sops.txt
#         secretAccessKeyFile: secrets/s3-key.sops.txt
#       retention: {count: 30}
#   metrics: {listen: "127.0.0.1:9435"}
#   notifications:
#   - {urlFile: secrets/slack-url.sops.txt, format: slack}

overlays:
- path: base
  nodeNames: [cp-1, cp-2, cp-3]
nodes:
- name: cp-1
  labels: {node-role.kubernetes.io/control-plane: ""}
  vars:
    ip: 192.0.2.11
    etcdInitialCluster: cp-1=https://192.0.2.11:2380
    etcdInitialClusterState: ""
- name: cp-2
  labels: {node-role.kubernetes.io/control-plane: ""}
  vars:
    ip: 192.0.2.12
    etcdInitialCluster: cp-1=https://192.0.2.11:2380,cp-2=https://192.0.2.12:2380
    etcdInitialClusterState: --initial-cluster-state=existing
- name: cp-3
  labels: {node-role.kubernetes.io/control-plane: ""}
  vars:
    ip: 192.0.2.13
    etcdInitialCluster: cp-1=https://192.0.2.11:2380,cp-2=https://192.0.2.12:2380,cp-3=https://192.0.2.13:2380
    etcdInitialClusterState: --initial-cluster-state=existing
