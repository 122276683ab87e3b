# What is this node's alone. components/node-values puts it into the Pods of base; it becomes no object of its own.
apiVersion: v1
kind: ConfigMap
metadata:
  name: node-values
  annotations: {config.kubernetes.io/local-config: "true"}
data:
  address: 2001:db8::13
  etcd.advertise-client-urls: https://[2001:db8::13]:2379
  etcd.initial-advertise-peer-urls: https://[2001:db8::13]:2380
  etcd.initial-cluster: cp-1=https://[2001:db8::11]:2380,cp-2=https://[2001:db8::12]:2380,cp-3=https://[2001:db8::13]:2380
  etcd.listen-client-urls: https://[::1]:2379,https://[2001:db8::13]:2379
  etcd.listen-peer-urls: https://[2001:db8::13]:2380
  kube-apiserver.advertise-address.endpoint: '[2001:db8::13]:6443'
  name: cp-3
