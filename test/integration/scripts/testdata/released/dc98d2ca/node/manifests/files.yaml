apiVersion: v1
kind: Pod
metadata:
  annotations:
    perch/attempt: "1"
    perch/digest: 9de864de16953da022ef174267a84c43b2dd8adf7c4307fda31247c59bdab8d9
    perch/volumes: 78a915485520bab5521ad3f2df7a6cbd7ed02e34cc8593faad5937bb6092d2fe
      99d55ac06cbb22bdbf5d87d0083b0eeac8b36beeb1e77cb8e2de306783a44982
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
      path: /etc/kubernetes/perch/volumes/99d55ac06cbb22bdbf5d87d0083b0eeac8b36beeb1e77cb8e2de306783a44982
      type: Directory
    name: s
