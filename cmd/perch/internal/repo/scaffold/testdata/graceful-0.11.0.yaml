# Settings that keep clients from noticing the restart of a control-plane node. They need several nodes, and a load balancer
# that removes an API server within 3 seconds of a failing /readyz; see upgrade.md in perch's manual.
#
# This component takes effect once ../../base/kustomization.yaml lists it, which restarts each Pod that it patches:
#   components: [../components/graceful]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: Pod, namespace: kube-system, name: kube-apiserver}
  patch: |
    # Fail /readyz but keep serving, until the load balancer has removed this server.
    - {op: add, path: /spec/containers/0/command/-, value: "--shutdown-delay-duration=3s"}
    # Close watches gradually, instead of holding them until the kubelet kills the server.
    - {op: add, path: /spec/containers/0/command/-, value: "--shutdown-watch-termination-grace-period=2s"}
# Notice within a second that a component has started, and give it at least as long to start as before.
- target: {kind: Pod, namespace: kube-system, name: kube-apiserver}
  patch: |
    - {op: add, path: /spec/containers/0/startupProbe/initialDelaySeconds, value: 1}
    - {op: add, path: /spec/containers/0/startupProbe/periodSeconds, value: 1}
    - {op: add, path: /spec/containers/0/startupProbe/failureThreshold, value: 250}
- target: {kind: Pod, namespace: kube-system, name: kube-controller-manager}
  patch: |
    - {op: add, path: /spec/containers/0/startupProbe/initialDelaySeconds, value: 1}
    - {op: add, path: /spec/containers/0/startupProbe/periodSeconds, value: 1}
    - {op: add, path: /spec/containers/0/startupProbe/failureThreshold, value: 250}
- target: {kind: Pod, namespace: kube-system, name: kube-scheduler}
  patch: |
    - {op: add, path: /spec/containers/0/startupProbe/initialDelaySeconds, value: 1}
    - {op: add, path: /spec/containers/0/startupProbe/periodSeconds, value: 1}
    - {op: add, path: /spec/containers/0/startupProbe/failureThreshold, value: 250}
- target: {kind: Pod, namespace: kube-system, name: etcd}
  patch: |
    # Exit without data, instead of serving an empty cluster to the API servers of all nodes. The last copy of the flag wins.
    - {op: add, path: /spec/containers/0/command/-, value: "--initial-cluster-state=existing"}
replacements:
# Use the other etcd members while one restarts. These must be the members of one cluster, each with a server certificate for
# its address. perch node add and perch node remove keep the list current.
- sourceValue: "--etcd-servers=https://192.0.2.11:2379,https://192.0.2.12:2379,https://192.0.2.13:2379"
  targets:
  - select: {kind: Pod, namespace: kube-system, name: kube-apiserver}
    fieldPaths: ["spec.containers.0.command.[=--etcd-servers=]"]
