# The fleet file assigns overlays to nodes, and defines the variables that manifests use as ${node.KEY}.
apiVersion: perch/v1alpha1
kind: Fleet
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
