# Puts each node's values, which are in the values.yaml of its overlay, in the place of PER-NODE in base. Flags and containers are
# found by their names, so flags may come and go before and after them.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
replacements:
- source: {kind: ConfigMap, name: node-values, fieldPath: "data.[etcd.advertise-client-urls]"}
  targets:
  - select: {kind: Pod, namespace: kube-system, name: etcd}
    fieldPaths:
    - "metadata.annotations.[kubeadm.kubernetes.io/etcd.advertise-client-urls]"
  - select: {kind: Pod, namespace: kube-system, name: etcd}
    options: {delimiter: "=", index: 1}
    fieldPaths:
    - "spec.containers.[name=etcd].command.[=--advertise-client-urls=]"
- source: {kind: ConfigMap, name: node-values, fieldPath: "data.[etcd.initial-advertise-peer-urls]"}
  targets:
  - select: {kind: Pod, namespace: kube-system, name: etcd}
    options: {delimiter: "=", index: 1}
    fieldPaths:
    - "spec.containers.[name=etcd].command.[=--initial-advertise-peer-urls=]"
- source: {kind: ConfigMap, name: node-values, fieldPath: "data.[etcd.initial-cluster]"}
  targets:
  - select: {kind: Pod, namespace: kube-system, name: etcd}
    options: {delimiter: "=", index: 1}
    fieldPaths:
    - "spec.containers.[name=etcd].command.[=--initial-cluster=]"
- source: {kind: ConfigMap, name: node-values, fieldPath: "data.[etcd.listen-client-urls]"}
  targets:
  - select: {kind: Pod, namespace: kube-system, name: etcd}
    options: {delimiter: "=", index: 1}
    fieldPaths:
    - "spec.containers.[name=etcd].command.[=--listen-client-urls=]"
- source: {kind: ConfigMap, name: node-values, fieldPath: "data.[etcd.listen-peer-urls]"}
  targets:
  - select: {kind: Pod, namespace: kube-system, name: etcd}
    options: {delimiter: "=", index: 1}
    fieldPaths:
    - "spec.containers.[name=etcd].command.[=--listen-peer-urls=]"
- source: {kind: ConfigMap, name: node-values, fieldPath: data.name}
  targets:
  - select: {kind: Pod, namespace: kube-system, name: etcd}
    options: {delimiter: "=", index: 1}
    fieldPaths:
    - "spec.containers.[name=etcd].command.[=--name=]"
- source: {kind: ConfigMap, name: node-values, fieldPath: "data.[kube-apiserver.advertise-address.endpoint]"}
  targets:
  - select: {kind: Pod, namespace: kube-system, name: kube-apiserver}
    fieldPaths:
    - "metadata.annotations.[kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint]"
- source: {kind: ConfigMap, name: node-values, fieldPath: data.address}
  targets:
  - select: {kind: Pod, namespace: kube-system, name: kube-apiserver}
    options: {delimiter: "=", index: 1}
    fieldPaths:
    - "spec.containers.[name=kube-apiserver].command.[=--advertise-address=]"
  - select: {kind: Pod, namespace: kube-system, name: kube-apiserver}
    fieldPaths:
    - "spec.containers.[name=kube-apiserver].livenessProbe.httpGet.host"
    - "spec.containers.[name=kube-apiserver].readinessProbe.httpGet.host"
    - "spec.containers.[name=kube-apiserver].startupProbe.httpGet.host"
  - select: {kind: Pod, namespace: kube-system, name: kube-scheduler}
    options: {delimiter: "=", index: 1}
    fieldPaths:
    - "spec.containers.[name=kube-scheduler].command.[=--bind-address=]"
  - select: {kind: Pod, namespace: kube-system, name: kube-scheduler}
    fieldPaths:
    - "spec.containers.[name=kube-scheduler].livenessProbe.httpGet.host"
    - "spec.containers.[name=kube-scheduler].readinessProbe.httpGet.host"
    - "spec.containers.[name=kube-scheduler].startupProbe.httpGet.host"
