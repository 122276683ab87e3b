apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configMapGenerator:
- name: audit
  namespace: kube-system   # This must match the Pod's namespace.
  files: [policy.yaml]
patches:
- path: kube-apiserver.yaml
  target: {kind: Pod, name: kube-apiserver}
