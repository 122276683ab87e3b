apiVersion: v1
kind: Pod
metadata:
  annotations:
    perch/attempt: "1"
    perch/digest: 34583304acdca678e36bf9ee5e71717437e22fab37dc97627e52c68a2d00bf40
    perch/volumes: 7064a970c95d868ddc715c2fd6f910c9405351e900bd92c2751e0de1cc87bdca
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
      path: /etc/kubernetes/perch/volumes/7064a970c95d868ddc715c2fd6f910c9405351e900bd92c2751e0de1cc87bdca
      type: Directory
    name: s
