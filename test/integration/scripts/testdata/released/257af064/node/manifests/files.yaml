apiVersion: v1
kind: Pod
metadata:
  annotations:
    perch/attempt: "1"
    perch/digest: b4d698fb6fcb3345b68f784dd9576e7b97697c8593c63c218c719d5408416744
    perch/volumes: 78a915485520bab5521ad3f2df7a6cbd7ed02e34cc8593faad5937bb6092d2fe
      8a0c75742c34c849cd5568175051de74dc40f791ff0963c8629caa5a88683d5e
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
      path: /etc/kubernetes/perch/volumes/8a0c75742c34c849cd5568175051de74dc40f791ff0963c8629caa5a88683d5e
      type: Directory
    name: s
