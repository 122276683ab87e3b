apiVersion: v1
kind: Pod
metadata:
  name: haproxy
spec:
  hostNetwork: true
  containers:
  - name: haproxy
    image: docker.io/library/haproxy:3.0
    command:
    - haproxy
    - -db
    - ${node.debugFlag} # This item is dropped on nodes where the variable is empty.
    - -f
    - /usr/local/etc/haproxy/haproxy.cfg
    readinessProbe:
      httpGet:
        host: ${node.ip}
        port: 8404 # A variable is always a string, so it cannot set a numeric field.
        path: /healthz
    volumeMounts:
    - {name: config, mountPath: /usr/local/etc/haproxy, readOnly: true}
  volumes:
  - name: config
    configMap: {name: haproxy}
