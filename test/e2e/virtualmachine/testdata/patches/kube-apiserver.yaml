spec:
  containers:
  - name: kube-apiserver
    startupProbe: {periodSeconds: 5, timeoutSeconds: 60, failureThreshold: 120}
    readinessProbe: {periodSeconds: 5, timeoutSeconds: 60, failureThreshold: 12}
    livenessProbe: {periodSeconds: 30, timeoutSeconds: 60, failureThreshold: 20}
