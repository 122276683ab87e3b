apiVersion: v1
kind: Pod
metadata:
  annotations:
    perch/attempt: "1"
    perch/digest: 26ac7840f7d3da212be083bb20fedd2b20ea7b0fc5ca35397373def2cc5c26f4
    perch/volumes: 78a915485520bab5521ad3f2df7a6cbd7ed02e34cc8593faad5937bb6092d2fe
      f6f7af4794b02838363da31c52f7c498d2775842e69301c4df61c6b5a606130e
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
      path: /etc/kubernetes/perch/volumes/f6f7af4794b02838363da31c52f7c498d2775842e69301c4df61c6b5a606130e
      type: Directory
    name: s
