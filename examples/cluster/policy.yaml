# These policies restrict the agent perch:node:NAME to acting for the Node NAME, which RBAC cannot express. They do not
# affect users outside the group perch:nodes. They require Kubernetes 1.30 and deny a request if evaluation fails.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: perch-nodes-node
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], resources: [nodes], operations: [UPDATE]}
  matchConditions:
  - name: by-an-agent
    expression: "'perch:nodes' in request.userInfo.?groups.orValue([])"
  variables:
  - name: labels
    expression: object.metadata.?labels.orValue({})
  - name: oldLabels
    expression: oldObject.metadata.?labels.orValue({})
  - name: annotations
    expression: object.metadata.?annotations.orValue({})
  - name: oldAnnotations
    expression: oldObject.metadata.?annotations.orValue({})
  validations:
  - expression: request.userInfo.username == 'perch:node:' + request.name
    message: an agent may only change its own Node
    reason: Forbidden
  - expression: object.?spec == oldObject.?spec
    message: an agent may not change the spec of its Node
    reason: Forbidden
  - expression: >-
      object.metadata.?finalizers.orValue([]) == oldObject.metadata.?finalizers.orValue([])
    message: an agent may not change the finalizers of its Node
    reason: Forbidden
  - expression: >-
      object.metadata.?ownerReferences.orValue([]) == oldObject.metadata.?ownerReferences.orValue([])
    message: an agent may not change the owners of its Node
    reason: Forbidden
  - expression: >-
      variables.labels.all(k, k.startsWith('perch/') || (k in variables.oldLabels && variables.oldLabels[k] == variables.labels[k]))
    message: an agent may only set labels of its Node that start with perch/
    reason: Forbidden
  - expression: >-
      variables.oldLabels.all(k, k.startsWith('perch/') || k in variables.labels)
    message: an agent may only remove labels of its Node that start with perch/
    reason: Forbidden
  - expression: >-
      variables.annotations.all(k, k.startsWith('perch/') || (k in variables.oldAnnotations && variables.oldAnnotations[k] == variables.annotations[k]))
    message: an agent may only set annotations of its Node that start with perch/
    reason: Forbidden
  - expression: >-
      variables.oldAnnotations.all(k, k.startsWith('perch/') || k in variables.annotations)
    message: an agent may only remove annotations of its Node that start with perch/
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: perch-nodes-node
spec:
  policyName: perch-nodes-node
  validationActions: [Deny]
---
# This policy covers the rollout slot Leases in perch-system. It does not match the Leases of kubelets or controllers.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: perch-nodes-lease
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: perch-system}}
    resourceRules:
    - {apiGroups: [coordination.k8s.io], apiVersions: [v1], resources: [leases], operations: [CREATE, UPDATE]}
  matchConditions:
  - name: by-an-agent
    expression: "'perch:nodes' in request.userInfo.?groups.orValue([])"
  variables:
  - name: self
    expression: "request.userInfo.username.startsWith('perch:node:') ? request.userInfo.username.substring(11) : ''"
  - name: holder
    expression: object.?spec.?holderIdentity.orValue('')
  - name: oldHolder
    expression: "request.operation == 'CREATE' ? '' : oldObject.?spec.?holderIdentity.orValue('')"
  - name: labels
    expression: object.metadata.?labels.orValue({})
  - name: oldLabels
    expression: "request.operation == 'CREATE' ? {} : oldObject.metadata.?labels.orValue({})"
  - name: unlocked
    expression: object.metadata.?annotations[?'perch/unlocked'].orValue('')
  validations:
  - expression: variables.self != ''
    message: a member of perch:nodes must have the username perch:node:NAME
    reason: Forbidden
  - expression: object.metadata.name.matches('^[a-z0-9]([-a-z0-9]{0,38}[a-z0-9])?-(0|[1-9][0-9]{0,3})$')
    message: an agent may only use Leases named GROUP-NUMBER
    reason: Forbidden
  - expression: >-
      request.operation != 'CREATE' ||
      variables.labels == {'perch/group': object.metadata.name.substring(0, object.metadata.name.lastIndexOf('-'))}
    message: a new Lease named GROUP-NUMBER must have exactly one label, perch/group=GROUP
    reason: Forbidden
  - expression: >-
      request.operation != 'UPDATE' || (
      variables.labels.all(k, k == 'perch/takeover' || (k in variables.oldLabels && variables.oldLabels[k] == variables.labels[k])) &&
      variables.oldLabels.all(k, k == 'perch/takeover' || k in variables.labels))
    message: an agent may not change the labels of a Lease
    reason: Forbidden
  - expression: >-
      variables.holder == variables.self || (variables.holder == '' && variables.oldHolder == variables.self)
    message: an agent may only acquire a Lease for its own Node or release a Lease that its Node holds
    reason: Forbidden
  - expression: >-
      request.operation != 'UPDATE' || ('perch/takeover' in variables.labels) == !(variables.oldHolder in ['', variables.self])
    message: an agent must mark a takeover of another node's Lease with the label perch/takeover, and may not use that label otherwise
    reason: Forbidden
  - expression: >-
      object.metadata.?finalizers.orValue([]) == (request.operation == 'CREATE' ? [] : oldObject.metadata.?finalizers.orValue([]))
    message: an agent may not change the finalizers of a Lease
    reason: Forbidden
  - expression: >-
      object.metadata.?ownerReferences.orValue([]) == (request.operation == 'CREATE' ? [] : oldObject.metadata.?ownerReferences.orValue([]))
    message: an agent may not change the owners of a Lease
    reason: Forbidden
  - expression: >-
      variables.unlocked == '' ||
      (request.operation == 'UPDATE' && variables.unlocked == oldObject.metadata.?annotations[?'perch/unlocked'].orValue(''))
    message: perch/unlocked may only be written by operators
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: perch-nodes-lease
spec:
  policyName: perch-nodes-lease
  validationActions: [Deny]
---
# An agent may take over another node's Lease only if that Node has been deleted. The API server evaluates this policy
# once per Node, which costs time even when a match condition is false. Takeovers therefore carry a label, so that the
# object selector can skip all other writes.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: perch-nodes-takeover
spec:
  failurePolicy: Fail
  paramKind: {apiVersion: v1, kind: Node}
  matchConstraints:
    objectSelector: {matchExpressions: [{key: perch/takeover, operator: Exists}]}
    resourceRules:
    - {apiGroups: [coordination.k8s.io], apiVersions: [v1], resources: [leases], operations: [UPDATE]}
  matchConditions:
  - name: to-itself
    expression: "'perch:node:' + object.?spec.?holderIdentity.orValue('') == request.userInfo.username"
  - name: that-is-held
    expression: oldObject.?spec.?holderIdentity.orValue('') != ''
  - name: by-another
    expression: oldObject.?spec.?holderIdentity.orValue('') != object.?spec.?holderIdentity.orValue('')
  validations:
  - expression: params.metadata.name != oldObject.spec.holderIdentity
    message: the node that holds the Lease exists, so only an operator may release it
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: perch-nodes-takeover
spec:
  policyName: perch-nodes-takeover
  validationActions: [Deny]
  paramRef: {selector: {}, parameterNotFoundAction: Deny}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: perch-nodes-event
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: default}}
    resourceRules:
    - {apiGroups: [events.k8s.io], apiVersions: [v1], resources: [events], operations: [CREATE]}
  matchConditions:
  - name: by-an-agent
    expression: "'perch:nodes' in request.userInfo.?groups.orValue([])"
  validations:
  - expression: >-
      object.?regarding.?kind.orValue('') == 'Node' && object.?regarding.?name.orValue('') != '' &&
      request.userInfo.username == 'perch:node:' + object.?regarding.?name.orValue('')
    message: an agent may only create Events about its own Node
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: perch-nodes-event
spec:
  policyName: perch-nodes-event
  validationActions: [Deny]
