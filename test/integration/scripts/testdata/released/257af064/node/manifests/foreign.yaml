apiVersion: v1
kind: Pod
metadata: {name: foreign, namespace: kube-system, labels: {component: foreign}}
spec:
  hostNetwork: true
  containers:
  - {name: main, image: "registry.example/foreign:v1"}
