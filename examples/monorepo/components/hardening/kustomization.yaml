# Both clusters use this component, so a change to it restarts Pods in both.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: Pod, namespace: kube-system, name: kube-scheduler}
  patch: |
    - {op: add, path: /spec/containers/0/command/-, value: "--profiling=false"}
