# What is this node's alone. components/node-values puts it into the Pods of base; it becomes no object of its own.
apiVersion: v1
kind: ConfigMap
metadata:
  name: node-values
  annotations: {config.kubernetes.io/local-config: "true"}
data:
  address: 192.0.2.12
  etcd.advertise-client-urls: https://192.0.2.12:2379
  etcd.initial-advertise-peer-urls: https://192.0.2.12:2380
  etcd.initial-cluster: cp-1=https://192.0.2.11:2380,cp-2=https://192.0.2.12:2380
  etcd.listen-client-urls: https://127.0.0.1:2379,https://192.0.2.12:2379
  etcd.listen-peer-urls: https://192.0.2.12:2380
  kube-apiserver.advertise-address.endpoint: 192.0.2.12:6443
  name: cp-2
