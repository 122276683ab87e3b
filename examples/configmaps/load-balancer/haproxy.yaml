apiVersion: v1
kind: Pod
metadata:
  name: haproxy
  annotations:
    perch/wave: "5"
    # perch runs this command with the new image and files before it replaces the Pod.
    perch/check-command: haproxy -c -f /usr/local/etc/haproxy/haproxy.cfg
spec:
  hostNetwork: true
  priority: 2000001000
  priorityClassName: system-node-critical
  # The image stops haproxy with SIGUSR1, which closes the port and then waits for watches that never end.
  terminationGracePeriodSeconds: 1
  containers:
  - name: haproxy
    image: docker.io/library/haproxy:3.0
    resources:
      requests: {cpu: 100m} # Without a request, a busy node leaves the container almost no CPU time.
    readinessProbe:
      tcpSocket: {host: 127.0.0.1, port: 8443}
      periodSeconds: 2 # Every change on the node soaks until this probe could have failed three times.
    volumeMounts: [{name: config, mountPath: /usr/local/etc/haproxy}]
  volumes: [{name: config, configMap: {name: haproxy}}]
