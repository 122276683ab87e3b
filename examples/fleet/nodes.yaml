# perch validate and perch diff read this node list. The labels must match node.labels in each agent configuration.
# You can also use the output of "kubectl get nodes -o yaml".
apiVersion: perch/v1alpha1
kind: Inventory
nodes:
- name: cp-1
  labels: {node-role.kubernetes.io/control-plane: ""}
- name: cp-2
  labels: {node-role.kubernetes.io/control-plane: ""}
- name: cp-3
  labels: {node-role.kubernetes.io/control-plane: ""}
