# The fleet file assigns overlays to nodes, and defines the variables that manifests use as ${node.KEY}.
apiVersion: perch/v1alpha1
kind: Fleet
overlays:
- path: base
  nodeNames: [cp-1]
nodes:
- name: cp-1
  labels: {node-role.kubernetes.io/control-plane: ""}
  vars:
    ip: 198.51.100.11
    etcdInitialCluster: cp-1=https://198.51.100.11:2380
    etcdInitialClusterState: ""
