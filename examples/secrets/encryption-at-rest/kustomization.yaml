apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
secretGenerator:
- name: encryption
  namespace: kube-system   # This must match the Pod's namespace.
  files: [config.yaml=encryption.sops.yaml]
patches:
- path: kube-apiserver.yaml
  target: {kind: Pod, name: kube-apiserver}
