apiVersion: v1
kind: Pod
metadata:
  annotations:
    perch/attempt: "3"
    perch/digest: 2b4b99fc6086f8cc10da4e0a0905485e7887045709a6bfeeb5663a4b4670ce5d
  labels:
    component: web
  name: web
  namespace: kube-system
spec:
  containers:
  - image: registry.example/web:v2
    name: main
  hostNetwork: true
