apiVersion: v1
kind: Pod
metadata:
  annotations:
    perch/attempt: "1"
    perch/digest: f6644c9351731b7d69a21be8ecfacfdad06462986f01c62ddaac93e397cb61b2
    perch/volumes: 78a915485520bab5521ad3f2df7a6cbd7ed02e34cc8593faad5937bb6092d2fe
      fac1278a8a4b98dc5e7186e680241d85d98430c50907d99ffa6d43825c5e38e2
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
      path: /etc/kubernetes/perch/volumes/fac1278a8a4b98dc5e7186e680241d85d98430c50907d99ffa6d43825c5e38e2
      type: Directory
    name: s
