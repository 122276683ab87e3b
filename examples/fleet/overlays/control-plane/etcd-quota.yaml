# Use environment variables for options that no flag sets. They merge by name, while patching "command" replaces the list.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
spec:
  containers:
  - name: etcd
    env:
    - name: ETCD_QUOTA_BACKEND_BYTES
      value: "4294967296"
