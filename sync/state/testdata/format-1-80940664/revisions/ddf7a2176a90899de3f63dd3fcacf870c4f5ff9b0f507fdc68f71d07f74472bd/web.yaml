apiVersion: v1
kind: Pod
metadata: {name: web, namespace: kube-system, labels: {component: web}}
spec:
  hostNetwork: true
  containers:
  - {name: main, image: "registry.example/web:v0"}
