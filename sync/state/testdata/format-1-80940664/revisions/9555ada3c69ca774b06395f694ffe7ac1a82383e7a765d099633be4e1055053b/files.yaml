apiVersion: v1
kind: Pod
metadata:
  annotations:
    perch/volumes: 4909875c34692e0cb9eb1df4a49e4090f6d3290848e312c7a60783c5cffa8104
      78a915485520bab5521ad3f2df7a6cbd7ed02e34cc8593faad5937bb6092d2fe
  labels:
    component: files
  name: files
  namespace: kube-system
spec:
  containers:
  - image: registry.example/files:v1
    name: main
    volumeMounts:
    - mountPath: /c
      name: c
      readOnly: true
    - mountPath: /s
      name: s
      readOnly: true
  hostNetwork: true
  volumes:
  - hostPath:
      path: /etc/kubernetes/perch/volumes/78a915485520bab5521ad3f2df7a6cbd7ed02e34cc8593faad5937bb6092d2fe
      type: Directory
    name: c
  - hostPath:
      path: /etc/kubernetes/perch/volumes/4909875c34692e0cb9eb1df4a49e4090f6d3290848e312c7a60783c5cffa8104
      type: Directory
    name: s
