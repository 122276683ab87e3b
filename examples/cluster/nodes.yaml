# These permissions apply to all agents through the group perch:nodes. RBAC cannot distinguish between members of a
# group, so policy.yaml restricts each agent to its own Node.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: perch-nodes
rules:
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, patch] # Agents read the status of other nodes and publish their own.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: perch-nodes
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: perch-nodes}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: Group, name: "perch:nodes"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: perch-nodes
  namespace: perch-system
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, create, update] # Rollout slots are Leases.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: perch-nodes
  namespace: perch-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: perch-nodes}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: Group, name: "perch:nodes"}
---
# Events about a Node are created in the default namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: perch-nodes
  namespace: default
rules:
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: perch-nodes
  namespace: default
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: perch-nodes}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: Group, name: "perch:nodes"}
