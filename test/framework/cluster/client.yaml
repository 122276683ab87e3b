apiVersion: v1
kind: Pod
metadata: {name: client, namespace: default}
spec:
  nodeName: "{{.ClientNode}}"
  containers:
  - name: client
    image: "{{.WorkloadImage}}"
    args: [client, "http://web/healthz"]
