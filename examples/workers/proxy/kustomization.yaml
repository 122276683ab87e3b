namespace: kube-system
resources:
- haproxy.yaml
configMapGenerator:
- name: haproxy
  files: [haproxy.cfg]
