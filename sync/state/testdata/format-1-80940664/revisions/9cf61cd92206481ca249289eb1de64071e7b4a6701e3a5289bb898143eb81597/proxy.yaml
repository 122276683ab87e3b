apiVersion: v1
kind: Pod
metadata:
  labels:
    component: proxy
  name: proxy
  namespace: kube-system
spec:
  containers:
  - image: registry.example/proxy:v1
    name: main
  hostNetwork: true
