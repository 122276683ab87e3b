# Puts each node's values, which are in the values.yaml of its overlay, in the place of PER-NODE in base. Flags and containers are
# found by their names, so others may come and go before and after them. kustomize reads a name as a regular expression on the item's
# text, with its quotes and comment: so each is held at both ends.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
replacements:
- source: {kind: ConfigMap, name: node-values, fieldPath: "data.[etcd.advertise-client-urls]"}
  targets:
  - select: {kind: Pod, namespace: kube-system, name: etcd}
    fieldPaths:
    - metadata.annotations.[kubeadm.kubernetes.io/etcd.advertise-client-urls]
  - select: {kind: Pod, namespace: kube-system, name: etcd}
    options: {delimiter: "=", index: 1}
    fieldPaths:
    - spec.containers.[name=(?m)^["']?etcd["']?(\s#|$)].command.[=(?m)^["']?--advertise-client-urls=PER-NODE["']?(\s#|$)]
- source: {kind: ConfigMap, name: node-values, fieldPath: "data.[etcd.initial-advertise-peer-urls]"}
  targets:
  - select: {kind: Pod, namespace: kube-system, name: etcd}
    options: {delimiter: "=", index: 1}
    fieldPaths:
    - spec.containers.[name=(?m)^["']?etcd["']?(\s#|$)].command.[=(?m)^["']?--initial-advertise-peer-urls=PER-NODE["']?(\s#|$)]
- source: {kind: ConfigMap, name: node-values, fieldPath: "data.[etcd.initial-cluster]"}
  targets:
  - select: {kind: Pod, namespace: kube-system, name: etcd}
    options: {delimiter: "=", index: 1}
    fieldPaths:
    - spec.containers.[name=(?m)^["']?etcd["']?(\s#|$)].command.[=(?m)^["']?--initial-cluster=PER-NODE["']?(\s#|$)]
- source: {kind: ConfigMap, name: node-values, fieldPath: "data.[etcd.listen-client-urls]"}
  targets:
  - select: {kind: Pod, namespace: kube-system, name: etcd}
    options: {delimiter: "=", index: 1}
    fieldPaths:
    - spec.containers.[name=(?m)^["']?etcd["']?(\s#|$)].command.[=(?m)^["']?--listen-client-urls=PER-NODE["']?(\s#|$)]
- source: {kind: ConfigMap, name: node-values, fieldPath: "data.[etcd.listen-peer-urls]"}
  targets:
  - select: {kind: Pod, namespace: kube-system, name: etcd}
    options: {delimiter: "=", index: 1}
    fieldPaths:
    - spec.containers.[name=(?m)^["']?etcd["']?(\s#|$)].command.[=(?m)^["']?--listen-peer-urls=PER-NODE["']?(\s#|$)]
- source: {kind: ConfigMap, name: node-values, fieldPath: data.name}
  targets:
  - select: {kind: Pod, namespace: kube-system, name: etcd}
    options: {delimiter: "=", index: 1}
    fieldPaths:
    - spec.containers.[name=(?m)^["']?etcd["']?(\s#|$)].command.[=(?m)^["']?--name=PER-NODE["']?(\s#|$)]
- source: {kind: ConfigMap, name: node-values, fieldPath: "data.[kube-apiserver.advertise-address.endpoint]"}
  targets:
  - select: {kind: Pod, namespace: kube-system, name: kube-apiserver}
    fieldPaths:
    - metadata.annotations.[kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint]
- source: {kind: ConfigMap, name: node-values, fieldPath: data.address}
  targets:
  - select: {kind: Pod, namespace: kube-system, name: kube-apiserver}
    options: {delimiter: "=", index: 1}
    fieldPaths:
    - spec.containers.[name=(?m)^["']?kube-apiserver["']?(\s#|$)].command.[=(?m)^["']?--advertise-address=PER-NODE["']?(\s#|$)]
  - select: {kind: Pod, namespace: kube-system, name: kube-apiserver}
    fieldPaths:
    - spec.containers.[name=(?m)^["']?kube-apiserver["']?(\s#|$)].livenessProbe.httpGet.host
    - spec.containers.[name=(?m)^["']?kube-apiserver["']?(\s#|$)].readinessProbe.httpGet.host
    - spec.containers.[name=(?m)^["']?kube-apiserver["']?(\s#|$)].startupProbe.httpGet.host
