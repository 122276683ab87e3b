package repocmd

const etcdPod = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  containers: [{name: etcd, image: "registry.k8s.io/etcd:3.7.0-0", command: [etcd]}]
`
