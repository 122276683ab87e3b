# This is kubeadm's manifest plus NODE_NAME and HOST_IP, which the kubelet expands, so one file serves every node.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
  labels:
    component: etcd
    tier: control-plane
spec:
  # Enable this only for single-member etcd, where it cuts shutdown from 7s to 2s. The kubelet kills etcd, which loses no
  # acknowledged writes. However, a killed leader cannot transfer leadership, so writes fail on all nodes for 1-2s.
  # terminationGracePeriodSeconds: 1
  hostNetwork: true
  priority: 2000001000
  priorityClassName: system-node-critical
  securityContext:
    seccompProfile:
      type: RuntimeDefault
  containers:
  - name: etcd
    image: registry.k8s.io/etcd
    imagePullPolicy: IfNotPresent
    env:
    - name: NODE_NAME
      valueFrom:
        fieldRef:
          fieldPath: spec.nodeName
    - name: HOST_IP
      valueFrom:
        fieldRef:
          fieldPath: status.hostIP
    command:
    - etcd
    - --name=$(NODE_NAME)
    - --data-dir=/var/lib/etcd
    # etcd reads this only on its first start. After that, it uses the membership stored on disk.
    - --initial-cluster=$(NODE_NAME)=https://$(HOST_IP):2380
    - --initial-advertise-peer-urls=https://$(HOST_IP):2380
    - --advertise-client-urls=https://$(HOST_IP):2379
    - --listen-peer-urls=https://$(HOST_IP):2380
    - --listen-client-urls=https://127.0.0.1:2379,https://$(HOST_IP):2379
    - --listen-metrics-urls=http://127.0.0.1:2381
    - --cert-file=/etc/kubernetes/pki/etcd/server.crt
    - --key-file=/etc/kubernetes/pki/etcd/server.key
    - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
    - --client-cert-auth=true
    - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
    - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
    - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
    - --peer-client-cert-auth=true
    - --feature-gates=InitialCorruptCheck=true
    - --snapshot-count=10000
    - --watch-progress-notify-interval=5s
    ports:
    - name: probe-port
      containerPort: 2381
    startupProbe:
      httpGet: {host: 127.0.0.1, port: probe-port, path: /readyz}
      failureThreshold: 24
      initialDelaySeconds: 10
      periodSeconds: 10
      timeoutSeconds: 15
    readinessProbe:
      httpGet: {host: 127.0.0.1, port: probe-port, path: /readyz}
      failureThreshold: 3
      periodSeconds: 1
      timeoutSeconds: 15
    livenessProbe:
      httpGet: {host: 127.0.0.1, port: probe-port, path: /livez}
      failureThreshold: 8
      initialDelaySeconds: 10
      periodSeconds: 10
      timeoutSeconds: 15
    resources:
      requests:
        cpu: 100m
        memory: 100Mi
    volumeMounts:
    - name: etcd-data
      mountPath: /var/lib/etcd
    - name: etcd-certs
      mountPath: /etc/kubernetes/pki/etcd
  volumes:
  - name: etcd-data
    hostPath:
      path: /var/lib/etcd
      type: DirectoryOrCreate
  - name: etcd-certs
    hostPath:
      path: /etc/kubernetes/pki/etcd
      type: DirectoryOrCreate
