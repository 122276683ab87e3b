apiVersion: v1
kind: Pod
metadata:
  name: kube-controller-manager
  namespace: kube-system
  labels:
    component: kube-controller-manager
    tier: control-plane
spec:
  hostNetwork: true
  priority: 2000001000
  priorityClassName: system-node-critical
  securityContext:
    seccompProfile:
      type: RuntimeDefault
  containers:
  - name: kube-controller-manager
    image: registry.k8s.io/kube-controller-manager
    imagePullPolicy: IfNotPresent
    command:
    - kube-controller-manager
    - --bind-address=127.0.0.1
    - --secure-port=10257
    - --leader-elect=true
    - --controllers=*,bootstrapsigner,tokencleaner
    - --use-service-account-credentials=true
    - --kubeconfig=/etc/kubernetes/controller-manager.conf
    - --authentication-kubeconfig=/etc/kubernetes/controller-manager.conf
    - --authorization-kubeconfig=/etc/kubernetes/controller-manager.conf
    - --client-ca-file=/etc/kubernetes/pki/ca.crt
    - --requestheader-client-ca-file=/etc/kubernetes/pki/front-proxy-ca.crt
    - --root-ca-file=/etc/kubernetes/pki/ca.crt
    - --cluster-signing-cert-file=/etc/kubernetes/pki/ca.crt
    - --cluster-signing-key-file=/etc/kubernetes/pki/ca.key
    - --service-account-private-key-file=/etc/kubernetes/pki/sa.key
    ports:
    - name: probe-port
      containerPort: 10257
    startupProbe:
      httpGet: {host: 127.0.0.1, port: probe-port, path: /healthz, scheme: HTTPS}
      failureThreshold: 24
      initialDelaySeconds: 10
      periodSeconds: 10
      timeoutSeconds: 15
    # kubeadm sets no readiness probe here. Without one, the Pod is ready as soon as it starts.
    readinessProbe:
      httpGet: {host: 127.0.0.1, port: probe-port, path: /healthz, scheme: HTTPS}
      failureThreshold: 3
      periodSeconds: 1
      timeoutSeconds: 15
    livenessProbe:
      httpGet: {host: 127.0.0.1, port: probe-port, path: /healthz, scheme: HTTPS}
      failureThreshold: 8
      initialDelaySeconds: 10
      periodSeconds: 10
      timeoutSeconds: 15
    resources:
      requests:
        cpu: 200m
    volumeMounts:
    - name: ca-certs
      mountPath: /etc/ssl/certs
      readOnly: true
    - name: k8s-certs
      mountPath: /etc/kubernetes/pki
      readOnly: true
    - name: kubeconfig
      mountPath: /etc/kubernetes/controller-manager.conf
      readOnly: true
  volumes:
  - name: ca-certs
    hostPath:
      path: /etc/ssl/certs
      type: DirectoryOrCreate
  - name: k8s-certs
    hostPath:
      path: /etc/kubernetes/pki
      type: DirectoryOrCreate
  - name: kubeconfig
    hostPath:
      path: /etc/kubernetes/controller-manager.conf
      type: File
