# These permissions let members of the group perch:operators run `perch fleet` (status, pause, resume and unlock) and
# `perch retry --fleet`.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: perch-operators
rules:
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: perch-operators
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: perch-operators}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: Group, name: "perch:operators"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: perch-operators
  namespace: perch-system
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: perch-operators
  namespace: perch-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: perch-operators}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: Group, name: "perch:operators"}
---
# `perch fleet unlock` records the operator in an Event on the Node. The command also works without this permission.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: perch-operators
  namespace: default
rules:
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: perch-operators
  namespace: default
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: perch-operators}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: Group, name: "perch:operators"}

---
# The verdict checks that a controller manager and a scheduler lead. Without this permission, it says "not checked".
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: perch-operators
  namespace: kube-system
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [kube-controller-manager, kube-scheduler]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: perch-operators
  namespace: kube-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: perch-operators}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: Group, name: "perch:operators"}
