apiVersion: v1
kind: Pod
metadata:
  annotations:
    perch/attempt: "1"
    perch/digest: 96f8956b9783e50e1fd561aa846fee5176dbc4919f4aa6756d040af4366b2667
    perch/volumes: 78a915485520bab5521ad3f2df7a6cbd7ed02e34cc8593faad5937bb6092d2fe
      9cdb26e30d5c5b0eef6f778c75ad7a0362fd944824b865afc71fb08d40465701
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
      path: /etc/kubernetes/perch/volumes/9cdb26e30d5c5b0eef6f778c75ad7a0362fd944824b865afc71fb08d40465701
      type: Directory
    name: s
