# This component lets two instances of each control plane Pod run side by side. Push it first, in its own commit,
# because it restarts each Pod once. The Pods share their ports, declare no ports (the kubelet would reject the second
# Pod) and have no resource requests.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: Pod, name: kube-apiserver}
  patch: |-
    - {op: add, path: /spec/containers/0/command/-, value: --permit-port-sharing=true}
    - {op: remove, path: /spec/containers/0/ports}
    - {op: remove, path: /spec/containers/0/resources}
    - {op: replace, path: /spec/containers/0/startupProbe/httpGet/port, value: 6443}
    - {op: replace, path: /spec/containers/0/readinessProbe/httpGet/port, value: 6443}
    - {op: replace, path: /spec/containers/0/livenessProbe/httpGet/port, value: 6443}
- target: {kind: Pod, name: kube-controller-manager}
  patch: |-
    - {op: add, path: /spec/containers/0/command/-, value: --permit-port-sharing=true}
    - {op: remove, path: /spec/containers/0/ports}
    - {op: remove, path: /spec/containers/0/resources}
    - {op: replace, path: /spec/containers/0/startupProbe/httpGet/port, value: 10257}
    - {op: replace, path: /spec/containers/0/readinessProbe/httpGet/port, value: 10257}
    - {op: replace, path: /spec/containers/0/livenessProbe/httpGet/port, value: 10257}
- target: {kind: Pod, name: kube-scheduler}
  patch: |-
    - {op: add, path: /spec/containers/0/command/-, value: --permit-port-sharing=true}
    - {op: remove, path: /spec/containers/0/ports}
    - {op: remove, path: /spec/containers/0/resources}
    - {op: replace, path: /spec/containers/0/startupProbe/httpGet/port, value: 10259}
    - {op: replace, path: /spec/containers/0/readinessProbe/httpGet/port, value: 10259}
    - {op: replace, path: /spec/containers/0/livenessProbe/httpGet/port, value: 10259}
