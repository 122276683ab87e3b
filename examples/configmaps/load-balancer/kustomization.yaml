apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kube-system
resources: [haproxy.yaml, keepalived.yaml]
configMapGenerator:
- {name: haproxy, files: [haproxy.cfg]}
- {name: keepalived, files: [keepalived.conf, check_apiserver.sh, check_haproxy.sh]}
