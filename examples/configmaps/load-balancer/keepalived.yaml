apiVersion: v1
kind: Pod
metadata:
  name: keepalived
  annotations: {perch/wave: "5"}
spec:
  hostNetwork: true
  priority: 2000001000
  priorityClassName: system-node-critical
  containers:
  - name: keepalived
    image: docker.io/osixia/keepalived:2.0.20
    resources:
      requests: {cpu: 100m} # Without a request, a busy node leaves the container almost no CPU time.
    securityContext:
      capabilities: {add: [NET_ADMIN, NET_BROADCAST, NET_RAW]}
    volumeMounts:
    - {name: config, mountPath: /usr/local/etc/keepalived/keepalived.conf, subPath: keepalived.conf}
    - {name: config, mountPath: /etc/keepalived/check_apiserver.sh, subPath: check_apiserver.sh}
    - {name: config, mountPath: /etc/keepalived/check_haproxy.sh, subPath: check_haproxy.sh}
  volumes:
  - name: config
    configMap:
      name: keepalived
      items:
      - {key: keepalived.conf, path: keepalived.conf}
      - {key: check_apiserver.sh, path: check_apiserver.sh, mode: 0555}
      - {key: check_haproxy.sh, path: check_haproxy.sh, mode: 0555}
