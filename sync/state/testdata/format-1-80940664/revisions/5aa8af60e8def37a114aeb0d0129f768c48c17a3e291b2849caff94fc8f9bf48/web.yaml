apiVersion: v1
kind: Pod
metadata:
  labels:
    component: web
  name: web
  namespace: kube-system
spec:
  containers:
  - image: registry.example/web:v2
    name: main
  hostNetwork: true
