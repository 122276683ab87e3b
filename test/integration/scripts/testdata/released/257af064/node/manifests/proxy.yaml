apiVersion: v1
kind: Pod
metadata:
  annotations:
    perch/attempt: "7"
    perch/digest: 47b19ad4326602fa585ae7b268f3406b2fd4bb289f29e7792403523d0dd705d1
  labels:
    component: proxy
  name: proxy
  namespace: kube-system
spec:
  containers:
  - image: registry.example/proxy:v1
    name: main
  hostNetwork: true
