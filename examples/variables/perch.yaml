apiVersion: perch/v1alpha1
kind: Fleet
overlays:
- path: base
  nodeSelector: {matchLabels: {role: edge}}
nodes:
- name: edge-1
  labels: {role: edge}
  vars:
    ip: 192.0.2.11
    port: 8080
    debugFlag: -d
- name: edge-2
  labels: {role: edge}
  vars:
    ip: 192.0.2.12
    port: 8080
    debugFlag: ""
