# This overlay gives a worker a proxy to the API servers on 127.0.0.1:6443. List them in haproxy.cfg.
namespace: kube-system
resources:
- haproxy.yaml
configMapGenerator:
- name: haproxy
  files: [haproxy.cfg]
