apiVersion: v1
kind: Pod
metadata:
  annotations:
    perch/attempt: "1"
    perch/digest: b259b71558d67fb79e207870ff7e68e18d82876f847eaa10e4e84c9aa6154df4
    perch/volumes: 56c340c3ea9011de18fd9359f0cdf1d5a9effecdc2618510d8f203fccea1bbbe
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
      path: /etc/kubernetes/perch/volumes/56c340c3ea9011de18fd9359f0cdf1d5a9effecdc2618510d8f203fccea1bbbe
      type: Directory
    name: s
