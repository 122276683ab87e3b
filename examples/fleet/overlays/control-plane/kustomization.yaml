apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../base
# `perch upgrade` changes these tags in a safe order.
images:
- name: registry.k8s.io/etcd
  newTag: 3.7.3-0
- name: registry.k8s.io/kube-apiserver
  newTag: v1.37.3
- name: registry.k8s.io/kube-controller-manager
  newTag: v1.37.3
- name: registry.k8s.io/kube-scheduler
  newTag: v1.37.3
patches:
- path: apiserver-memory.yaml
- path: etcd-quota.yaml
