# Settings that shorten the restarts of the Kubernetes components. They suit every cluster, and leave etcd alone.
#
# This component takes effect once ../../base/kustomization.yaml lists it, which restarts each Pod that it patches:
#   components: [../components/fast-restarts]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: Pod, namespace: kube-system, name: kube-apiserver}
  patch: |
    - {op: test, path: /spec/containers/0/name, value: "kube-apiserver"}
    # Notice within a second that the component has started, and give it at least as long to start as before.
    - {op: add, path: /spec/containers/0/startupProbe/initialDelaySeconds, value: 1}
    - {op: add, path: /spec/containers/0/startupProbe/periodSeconds, value: 1}
    - {op: add, path: /spec/containers/0/startupProbe/failureThreshold, value: 250}
- target: {kind: Pod, namespace: kube-system, name: kube-controller-manager}
  patch: |
    - {op: test, path: /spec/containers/0/name, value: "kube-controller-manager"}
    # Notice within a second that the component has started, and give it at least as long to start as before.
    - {op: add, path: /spec/containers/0/startupProbe/initialDelaySeconds, value: 1}
    - {op: add, path: /spec/containers/0/startupProbe/periodSeconds, value: 1}
    - {op: add, path: /spec/containers/0/startupProbe/failureThreshold, value: 250}
- target: {kind: Pod, namespace: kube-system, name: kube-scheduler}
  patch: |
    - {op: test, path: /spec/containers/0/name, value: "kube-scheduler"}
    # Notice within a second that the component has started, and give it at least as long to start as before.
    - {op: add, path: /spec/containers/0/startupProbe/initialDelaySeconds, value: 1}
    - {op: add, path: /spec/containers/0/startupProbe/periodSeconds, value: 1}
    - {op: add, path: /spec/containers/0/startupProbe/failureThreshold, value: 250}
replacements:
# Each flag is added only if the API server lacks it. To use another value, set the flag in the base.
# Fail /readyz but keep serving, until the load balancer has removed this server.
- sourceValue: "--shutdown-delay-duration"
  targets:
  - select: {kind: Pod, namespace: kube-system, name: kube-apiserver}
    fieldPaths: ["spec.containers.0.command.[=--shutdown-delay-duration|--shutdown-delay-duration=3s]"]
    options: {create: true, delimiter: "=", index: 0}
# Close watches gradually, instead of holding them until the kubelet kills the server.
- sourceValue: "--shutdown-watch-termination-grace-period"
  targets:
  - select: {kind: Pod, namespace: kube-system, name: kube-apiserver}
    fieldPaths: ["spec.containers.0.command.[=--shutdown-watch-termination-grace-period|--shutdown-watch-termination-grace-period=2s]"]
    options: {create: true, delimiter: "=", index: 0}
