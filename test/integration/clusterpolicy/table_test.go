//go:build e2e

package clusterpolicy

import (
	"net/http"
)

const (
	get, list, post, put, patch, remove = http.MethodGet, http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete

	rbac = "cannot" // … "nodes" in API group "" at the cluster scope: what RBAC says
	held = "the node that holds the Lease exists"
	csrs = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
)

// agents is what an agent may do.
var agents = []attempt{
	{name: "reads a Node", by: agentA, method: get, path: nodes + "/b"},
	{name: "lists Nodes", by: agentA, method: list, path: nodes},
	{name: "sets labels and annotations of its Node", by: agentA, method: patch, path: nodes + "/a",
		body: metadata(m{"labels": m{"perch/commit": "c"}, "annotations": m{"perch/outcome": "Degraded", "perch/message": "x"}})},
	{name: "removes labels and annotations of its Node", by: agentA, method: patch, path: nodes + "/a",
		body: metadata(m{"labels": m{"perch/group": nil}, "annotations": m{"perch/outcome": nil}})},
	{name: "creates an Event about its Node", by: agentA, method: post, path: events, body: eventAbout("Node", "a")},
	{name: "reads a Lease", by: agentA, method: get, path: slots + "/fleet"},
	{name: "lists Leases", by: agentA, method: list, path: slots},
	{name: "makes a slot for itself", by: agentA, method: post, path: slots, body: lease("web-5", "a")},
	{name: "makes a slot of a group with a dash", by: agentA, method: post, path: slots, body: lease("control-plane-0", "a")},
	{name: "makes a slot of the group fleet", by: agentA, method: post, path: slots, body: lease("fleet-0", "a")},
	{name: "takes a free slot", by: agentA, method: put, path: slots + "/web-0", change: all(hold("a"), set("d", "metadata", "annotations", "perch/commit"))},
	{name: "gives its slot back", by: agentA, method: put, path: slots + "/web-1", change: hold("")},
	{name: "gives its slot back with an empty holder", by: agentA, method: put, path: slots + "/web-1", change: set("", "spec", "holderIdentity")},
	{name: "renews its slot", by: agentA, method: put, path: slots + "/web-1", change: set("2026-02-01T00:00:00.000000Z", "spec", "renewTime")},
	{name: "takes over from a Node that does not exist", by: agentA, method: put, path: slots + "/web-4", change: takeover("a")},
	{name: "renews what it has taken over", by: agentA, method: put, path: slots + "/web-6", change: unmark},
	{name: "gives back what it has taken over", by: agentA, method: put, path: slots + "/web-6", change: all(hold(""), unmark)},
	{name: "takes a free slot that was once taken over", by: agentA, method: put, path: slots + "/web-7", change: all(hold("a"), unmark)},
	{name: "takes a free slot, and removes what an operator has written there", by: agentA, method: put, path: slots + "/web-0", change: all(hold("a"), set(m{}, "metadata", "annotations"))},
}

// refusedToAgents is what an agent may not, and who says so.
var refusedToAgents = []attempt{
	{name: "annotates another Node", by: agentA, method: patch, path: nodes + "/b", body: metadata(m{"annotations": m{"perch/outcome": "Degraded"}}), says: "only change its own Node"},
	{name: "labels another Node", by: agentA, method: patch, path: nodes + "/b", body: metadata(m{"labels": m{"perch/condemned": "c"}}), says: "only change its own Node"},
	{name: "sets a role of its Node", by: agentA, method: patch, path: nodes + "/a", body: metadata(m{"labels": m{"node-role.kubernetes.io/control-plane": ""}}), says: "only set labels"},
	{name: "sets a label that is nearly perch's", by: agentA, method: patch, path: nodes + "/a", body: metadata(m{"labels": m{"perch.example.com/x": ""}}), says: "only set labels"},
	{name: "changes a label of its Node", by: agentA, method: patch, path: nodes + "/a", body: metadata(m{"labels": m{"foo/bar": "y"}}), says: "only set labels"},
	{name: "removes a label of its Node", by: agentA, method: patch, path: nodes + "/a", body: metadata(m{"labels": m{"foo/bar": nil}}), says: "only remove labels"},
	{name: "adds an annotation of somebody else", by: agentA, method: patch, path: nodes + "/a", body: metadata(m{"annotations": m{"foo/bar": "y"}}), says: "only set annotations"},
	{name: "changes an annotation of somebody else", by: agentA, method: patch, path: nodes + "/a", body: metadata(m{"annotations": m{"somebody/else": "y"}}), says: "only set annotations"},
	{name: "removes an annotation of somebody else", by: agentA, method: patch, path: nodes + "/a", body: metadata(m{"annotations": m{"somebody/else": nil}}), says: "only remove annotations"},
	{name: "cordons its Node", by: agentA, method: patch, path: nodes + "/a", body: m{"spec": m{"unschedulable": true}}, says: "the spec"},
	{name: "taints its Node", by: agentA, method: patch, path: nodes + "/a", body: m{"spec": m{"taints": []any{m{"key": "x", "effect": "NoExecute"}}}}, says: "the spec"},
	{name: "sets a finalizer of its Node", by: agentA, method: patch, path: nodes + "/a", body: metadata(m{"finalizers": []any{"perch/x"}}), says: "the finalizers"},
	{name: "gives its Node an owner that is not there, so that it is deleted", by: agentA, method: patch, path: nodes + "/a",
		body: metadata(m{"ownerReferences": []any{m{"apiVersion": "v1", "kind": "Node", "name": "q", "uid": "q"}}}), says: "the owners"},
	{name: "sets the status of its Node", by: agentA, method: patch, path: nodes + "/a/status", body: m{"status": m{"phase": "Running"}}, says: rbac},
	{name: "replaces its Node", by: agentA, method: put, path: nodes + "/a", change: func(m) {}, says: rbac},
	{name: "makes a Node", by: agentA, method: post, path: nodes, body: nodeOf("new", true), says: rbac},
	{name: "makes a Node by a patch", by: agentA, method: patch, path: nodes + "/new", apply: true, body: nodeOf("new", true), says: rbac},
	{name: "deletes its Node", by: agentA, method: remove, path: nodes + "/a", says: rbac},
	{name: "deletes another Node", by: agentA, method: remove, path: nodes + "/b", says: rbac},
	{name: "creates an Event about another Node", by: agentA, method: post, path: events, body: eventAbout("Node", "b"), says: "Events about its own Node"},
	{name: "creates an Event about a Pod of its Node's name", by: agentA, method: post, path: events, body: eventAbout("Pod", "a"), says: "Events about its own Node"},
	{name: "creates an Event in another namespace", by: agentA, method: post, path: "/apis/events.k8s.io/v1/namespaces/kube-system/events", body: with(eventAbout("Node", "a"), "kube-system", "metadata", "namespace"), says: rbac},
	{name: "creates an Event of the older API", by: agentA, method: post, path: "/api/v1/namespaces/default/events", body: m{"metadata": m{"name": "x"}, "involvedObject": m{"kind": "Node", "name": "b"}}, says: rbac},
	{name: "deletes an Event", by: agentA, method: remove, path: events + "/x", says: rbac},

	{name: "makes a slot for another", by: agentA, method: post, path: slots, body: lease("web-5", "b"), says: "for its own Node"},
	{name: "makes a slot for nobody", by: agentA, method: post, path: slots, body: lease("web-5", ""), says: "for its own Node"},
	{name: "makes a Lease of another name", by: agentA, method: post, path: slots, body: with(lease("web-x", "a"), m{}, "metadata", "labels"), says: "GROUP-NUMBER"},
	{name: "makes a slot of a number that nobody writes so", by: agentA, method: post, path: slots, body: lease("web-05", "a"), says: "GROUP-NUMBER"},
	{name: "makes a slot of a group whose name is too long", by: agentA, method: post, path: slots, body: lease("a123456789b123456789c123456789d123456789e-0", "a"), says: "GROUP-NUMBER"},
	{name: "makes the control Lease", by: agentA, method: post, path: slots, body: with(lease("fleet", "a"), m{"perch/control": ""}, "metadata", "labels"), says: "GROUP-NUMBER"},
	{name: "makes a slot of another group", by: agentA, method: post, path: slots, body: with(lease("web-5", "a"), "edge", "metadata", "labels", "perch/group"), says: "one label"},
	{name: "makes a slot of no group", by: agentA, method: post, path: slots, body: with(lease("web-5", "a"), m{}, "metadata", "labels"), says: "one label"},
	{name: "makes a slot that looks like the control Lease", by: agentA, method: post, path: slots, body: with(lease("web-5", "a"), "", "metadata", "labels", "perch/control"), says: "one label"},
	{name: "makes a slot that it says it takes over", by: agentA, method: post, path: slots, body: with(lease("web-5", "a"), "", "metadata", "labels", "perch/takeover"), says: "one label"},
	{name: "makes a slot with a finalizer", by: agentA, method: post, path: slots, body: with(lease("web-5", "a"), []any{"perch/x"}, "metadata", "finalizers"), says: "the finalizers"},
	{name: "makes a slot with an owner", by: agentA, method: post, path: slots, body: with(lease("web-5", "a"), []any{m{"apiVersion": "v1", "kind": "Node", "name": "q", "uid": "q"}}, "metadata", "ownerReferences"), says: "the owners"},
	{name: "makes a slot that an operator is said to have unlocked", by: agentA, method: post, path: slots, body: with(lease("web-5", "a"), "now by olga: x", "metadata", "annotations", "perch/unlocked"), says: "written by operators"},
	{name: "says that an operator has unlocked its slot", by: agentA, method: put, path: slots + "/web-1", change: set("now by olga: x", "metadata", "annotations", "perch/unlocked"), says: "written by operators"},
	{name: "pauses the fleet", by: agentA, method: put, path: slots + "/fleet", change: set("{}", "metadata", "annotations", "perch/paused"), says: "GROUP-NUMBER"},
	{name: "holds the control Lease", by: agentA, method: put, path: slots + "/fleet", change: hold("a"), says: "GROUP-NUMBER"},
	{name: "takes over from a Node that is healthy", by: agentA, method: put, path: slots + "/web-2", change: takeover("a"), says: held},
	{name: "takes over from a Node that is not Ready", by: agentA, method: put, path: slots + "/web-3", change: takeover("a"), says: held},
	{name: "takes over from a Node that is healthy, and does not say so", by: agentA, method: put, path: slots + "/web-2", change: hold("a"), says: "with the label"},
	{name: "takes over from a Node that does not exist, and does not say so", by: agentA, method: put, path: slots + "/web-4", change: hold("a"), says: "with the label"},
	{name: "says that it takes over what is free", by: agentA, method: put, path: slots + "/web-0", change: takeover("a"), says: "may not use that label otherwise"},
	{name: "says that it takes over what it holds", by: agentA, method: put, path: slots + "/web-1", change: mark, says: "may not use that label otherwise"},
	{name: "keeps saying that it has taken over", by: agentA, method: put, path: slots + "/web-6", change: hold(""), says: "may not use that label otherwise"},
	{name: "gives back what another holds", by: agentA, method: put, path: slots + "/web-2", change: hold(""), says: "for its own Node"},
	{name: "gives back what a Node held that does not exist", by: agentA, method: put, path: slots + "/web-4", change: hold(""), says: "for its own Node"},
	{name: "changes what another holds", by: agentA, method: put, path: slots + "/web-2", change: set("2026-02-01T00:00:00.000000Z", "spec", "renewTime"), says: "for its own Node"},
	{name: "gives its slot to another", by: agentA, method: put, path: slots + "/web-1", change: hold("b"), says: "for its own Node"},
	{name: "takes a free slot for another", by: agentA, method: put, path: slots + "/web-0", change: hold("b"), says: "for its own Node"},
	{name: "changes a free slot", by: agentA, method: put, path: slots + "/web-0", change: set(m{}, "metadata", "annotations"), says: "for its own Node"},
	{name: "changes the group of its slot", by: agentA, method: put, path: slots + "/web-1", change: set("edge", "metadata", "labels", "perch/group"), says: "labels of a Lease"},
	{name: "adds a label to its slot", by: agentA, method: put, path: slots + "/web-1", change: set("", "metadata", "labels", "perch/control"), says: "labels of a Lease"},
	{name: "removes the label of its slot", by: agentA, method: put, path: slots + "/web-1", change: set(m{}, "metadata", "labels"), says: "labels of a Lease"},
	{name: "sets a finalizer of its slot", by: agentA, method: put, path: slots + "/web-1", change: set([]any{"perch/x"}, "metadata", "finalizers"), says: "the finalizers"},
	{name: "gives its slot an owner", by: agentA, method: put, path: slots + "/web-1", change: set([]any{m{"apiVersion": "v1", "kind": "Node", "name": "q", "uid": "q"}}, "metadata", "ownerReferences"), says: "the owners"},
	{name: "patches its slot", by: agentA, method: patch, path: slots + "/web-1", body: m{"spec": m{"holderIdentity": nil}}, says: rbac},
	{name: "deletes its slot", by: agentA, method: remove, path: slots + "/web-1", says: rbac},
	{name: "deletes all slots", by: agentA, method: remove, path: slots, says: rbac},
	{name: "renews another Node's own Lease", by: agentA, method: put, path: elsewhere("kube-node-lease") + "/b", change: func(m) {}, says: rbac},
	{name: "makes a Lease among those of Nodes", by: agentA, method: post, path: elsewhere("kube-node-lease"), body: lease("web-0", "a"), says: rbac},
	{name: "reads a Lease of the scheduler", by: agentA, method: get, path: elsewhere("kube-system") + "/kube-scheduler", says: rbac},
	{name: "takes the Lease of the scheduler", by: agentA, method: put, path: elsewhere("kube-system") + "/kube-scheduler", change: func(m) {}, says: rbac},
	{name: "lists all Leases", by: agentA, method: list, path: "/apis/coordination.k8s.io/v1/leases", says: rbac},

	{name: "reads secrets", by: agentA, method: list, path: "/api/v1/secrets", says: rbac},
	{name: "reads secrets of perch-system", by: agentA, method: list, path: "/api/v1/namespaces/perch-system/secrets", says: rbac},
	{name: "reads pods", by: agentA, method: list, path: "/api/v1/pods", says: rbac},
	{name: "reads configmaps", by: agentA, method: list, path: "/api/v1/namespaces/kube-system/configmaps", says: rbac},
	{name: "makes a Pod", by: agentA, method: post, path: "/api/v1/namespaces/perch-system/pods", body: m{"metadata": m{"name": "x"}}, says: rbac},
	{name: "reaches a kubelet", by: agentA, method: get, path: nodes + "/a/proxy/pods", says: rbac},
	{name: "is an administrator", by: agentA, method: list, path: nodes, as: "admin", says: "cannot impersonate"},
	{name: "is another agent", by: agentA, method: list, path: nodes, as: "perch:node:b", says: "cannot impersonate"},
	{name: "asks for a certificate", by: agentA, method: post, path: csrs, body: m{"metadata": m{"name": "x"}}, says: rbac},
	{name: "changes the policy", by: agentA, method: remove, path: "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies/perch-nodes-lease", says: rbac},
	{name: "changes its role", by: agentA, method: remove, path: "/apis/rbac.authorization.k8s.io/v1/clusterroles/perch-nodes", says: rbac},
}

// strangers are members of the group that are no node.
var strangers = []attempt{
	{name: "a member that is no node annotates a Node", by: plain, method: patch, path: nodes + "/a", body: metadata(m{"annotations": m{"perch/outcome": "x"}}), says: "only change its own Node"},
	{name: "a member that is no node makes a slot", by: plain, method: post, path: slots, body: lease("web-5", "bob"), says: "perch:node:NAME"},
	{name: "a member that is no node makes a slot for a Node", by: plain, method: post, path: slots, body: lease("web-5", "a"), says: "perch:node:NAME"},
	{name: "a member that is no node takes a free slot", by: plain, method: put, path: slots + "/web-0", change: hold("bob"), says: "perch:node:NAME"},
	{name: "a member that is no node changes a free slot", by: plain, method: put, path: slots + "/web-0", change: set(m{}, "metadata", "annotations"), says: "perch:node:NAME"},
	{name: "a member that is no node creates an Event", by: plain, method: post, path: events, body: eventAbout("Node", "a"), says: "Events about its own Node"},
	{name: "a node without a name changes a free slot", by: nameless, method: put, path: slots + "/web-0", change: set(m{}, "metadata", "annotations"), says: "perch:node:NAME"},
	{name: "a node without a name makes a slot", by: nameless, method: post, path: slots, body: lease("web-5", ""), says: "perch:node:NAME"},
	{name: "a node without a name creates an Event about nothing", by: nameless, method: post, path: events, body: eventAbout("Node", ""), says: "Events about its own Node"},
	{name: "a node that does not exist annotates another", by: ghost, method: patch, path: nodes + "/a", body: metadata(m{"annotations": m{"perch/outcome": "x"}}), says: "only change its own Node"},
	{name: "a node that does not exist makes its Node", by: ghost, method: patch, path: nodes + "/x", apply: true, body: nodeOf("x", true), says: rbac},
	{name: "a node that does not exist takes over from one that does", by: ghost, method: put, path: slots + "/web-2", change: takeover("x"), says: held},
}

// everybodyElse are the users of a cluster that the policies must not hinder, and operators.
var everybodyElse = []attempt{
	{name: "an operator reads a Node", by: operator, method: get, path: nodes + "/a"},
	{name: "an operator lists Nodes", by: operator, method: list, path: nodes},
	{name: "an operator reads a Lease", by: operator, method: get, path: slots + "/fleet"},
	{name: "an operator lists Leases", by: operator, method: list, path: slots},
	{name: "an operator pauses the fleet", by: operator, method: put, path: slots + "/fleet", change: set("{}", "metadata", "annotations", "perch/paused")},
	{name: "an operator makes a Lease", by: operator, method: post, path: slots, body: with(lease("control", ""), m{"perch/control": ""}, "metadata", "labels")},
	{name: "an operator unlocks the slot of a Node that is not Ready", by: operator, method: put, path: slots + "/web-3",
		change: all(hold(""), set("now by olga: the disk is being replaced", "metadata", "annotations", "perch/unlocked"))},
	{name: "an operator unlocks a slot that was taken over", by: operator, method: put, path: slots + "/web-6", change: hold("")},
	{name: "an operator says on a Node that its slot was taken away", by: operator, method: post, path: events, body: eventAbout("Node", "a")},
	{name: "an operator cordons a Node", by: operator, method: patch, path: nodes + "/a", body: m{"spec": m{"unschedulable": true}}, says: rbac},
	{name: "an operator annotates a Node", by: operator, method: patch, path: nodes + "/a", body: metadata(m{"annotations": m{"perch/outcome": "x"}}), says: rbac},
	{name: "an operator deletes a Lease", by: operator, method: remove, path: slots + "/web-3", says: rbac},
	{name: "an operator reads the Lease of the scheduler", by: operator, method: get,
		path: elsewhere("kube-system") + "/kube-scheduler"},
	{name: "an operator reads another Lease in kube-system", by: operator, method: get,
		path: elsewhere("kube-system") + "/cloud-controller-manager", says: rbac},
	{name: "an operator lists the Leases in kube-system", by: operator, method: list,
		path: elsewhere("kube-system"), says: rbac},
	{name: "an operator takes the Lease of the scheduler", by: operator, method: put, path: elsewhere("kube-system") + "/kube-scheduler", change: func(m) {}, says: rbac},
	{name: "an operator reads secrets", by: operator, method: list, path: "/api/v1/namespaces/perch-system/secrets", says: rbac},
	{name: "an operator is an agent", by: operator, method: list, path: nodes, as: "perch:node:a", says: "cannot impersonate"},

	{name: "a kubelet sets its Node's status", by: kubeletA, method: patch, path: nodes + "/a/status", body: m{"status": m{"phase": "Running"}}},
	{name: "a kubelet labels its Node", by: kubeletA, method: patch, path: nodes + "/a", body: metadata(m{"labels": m{"example.com/x": "y", "foo/bar": nil}})},
	{name: "a kubelet cordons its Node", by: kubeletA, method: patch, path: nodes + "/a", body: m{"spec": m{"unschedulable": true}}},
	{name: "a kubelet renews its Lease", by: kubeletA, method: put, path: elsewhere("kube-node-lease") + "/a", change: set("2026-02-01T00:00:00.000000Z", "spec", "renewTime")},
	{name: "a kubelet creates an Event", by: kubeletA, method: post, path: events, body: eventAbout("Pod", "x")},
	{name: "a kubelet reads a slot", by: kubeletA, method: get, path: slots + "/web-0", says: notKubelets},
	{name: "a kubelet lists slots", by: kubeletA, method: list, path: slots, says: "can only get, create, update, patch, or delete a node lease"},
	{name: "a kubelet makes a slot", by: kubeletA, method: post, path: slots, body: lease("web-5", "a"), says: notKubelets},
	{name: "a kubelet takes a slot", by: kubeletA, method: put, path: slots + "/web-0", change: hold("a"), says: notKubelets},
	{name: "the controller manager taints and labels a Node", by: lifecycle, method: patch, path: nodes + "/b",
		body: m{"metadata": m{"labels": m{"foo/bar": "y"}}, "spec": m{"taints": []any{m{"key": "x", "effect": "NoExecute"}}}}},
	{name: "the controller manager makes its Lease", by: controller, method: post, path: elsewhere("kube-system"), body: lease("kube-controller-manager", "q")},
	{name: "the scheduler renews its Lease", by: scheduler, method: put, path: elsewhere("kube-system") + "/kube-scheduler", change: set("2026-02-01T00:00:00.000000Z", "spec", "renewTime")},
	{name: "an administrator takes a slot from a Node that is healthy", by: admin, method: put, path: slots + "/web-2", change: hold("a")},
	{name: "an administrator makes any Event", by: admin, method: post, path: events, body: eventAbout("Pod", "x")},
	{name: "an administrator makes any Lease", by: admin, method: post, path: slots, body: with(lease("any-0", "q"), m{}, "metadata", "labels")},
}

// notKubelets is what the authorizer says of a kubelet's own credential; the README cites it.
const notKubelets = `can only access leases in the "kube-node-lease" system namespace`

func table() []attempt {
	var rows []attempt
	for _, some := range [][]attempt{agents, refusedToAgents, strangers, everybodyElse} {
		rows = append(rows, some...)
	}
	return rows
}
