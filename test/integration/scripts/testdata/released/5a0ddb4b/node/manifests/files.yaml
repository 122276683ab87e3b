apiVersion: v1
kind: Pod
metadata:
  annotations:
    perch/attempt: "1"
    perch/digest: 647f1eafe8e071ea7e254c02361d07dbb2bfb13f7d3602f74905361761c268ba
    perch/volumes: 6c9e1314fb21466ca4cf156365ac4e61c56370ce1e75b963e3e7a0b8909ae0e5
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
      path: /etc/kubernetes/perch/volumes/6c9e1314fb21466ca4cf156365ac4e61c56370ce1e75b963e3e7a0b8909ae0e5
      type: Directory
    name: s
