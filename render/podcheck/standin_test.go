package podcheck

import (
	"strings"
	"testing"
)

// standsIn gives a good stand-in with one text of it replaced.
func standsIn(old, next string) string {
	const good = `apiVersion: v1
kind: Pod
metadata:
  name: dns-standin
  namespace: kube-system
  annotations: {perch/stands-in-for: "k8s-app in (dns, node-local-dns)"}
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  priority: 2000001000
  initContainers: [{name: setup, image: "dns:1"}]
  containers: [{name: dns, image: "dns:1"}]
`
	return strings.Replace(good, old, next, 1)
}

const apiServer = `containers: [{name: a, image: "kube-apiserver:v1.37.2", command: [kube-apiserver`

func TestWhatAStandInMustNotHave(t *testing.T) {
	for _, c := range []struct {
		name, old, next string
		says            string // empty: it is accepted
	}{
		{"a good one", "", "", ""},
		{"one that waits until the regular Pod is ready", "annotations: {", "annotations: {perch/stands-in-until: ready, ", ""},
		{"another word than ready", "annotations: {", "annotations: {perch/stands-in-until: now, ", `line 6: metadata.annotations[perch/stands-in-until]: must be "ready", got "now"`},
		{"an end without a beginning", "stands-in-for: \"k8s-app in (dns, node-local-dns)\"", "stands-in-until: ready", "perch/stands-in-for is missing"},
		{"no selector", "k8s-app in (dns, node-local-dns)", "k8s-app in dns", "line 6: metadata.annotations[perch/stands-in-for]: must be a label selector"},
		{"a selector of everything", "k8s-app in (dns, node-local-dns)", "", "an empty selector selects all Pods"},
		{"a port of the host's network", `"dns:1"}]` + "\n  containers: [{", `"dns:1"}]` + "\n  containers: [{ports: [{containerPort: 53}], ", "line 12: spec.containers[0].ports[0]: must not use host port 53"},
		{"a port of the Pod's own network", "hostNetwork: true\n  priorityClassName: system-node-critical\n  priority: 2000001000\n  initContainers: [{",
			"priorityClassName: system-node-critical\n  priority: 2000001000\n  initContainers: [{ports: [{containerPort: 53}], ", ""},
		{"a request", "name: setup,", "name: setup, resources: {requests: {cpu: 10m}},", "spec.initContainers[0].resources: must not be set on a stand-in"},
		{"a limit of the Pod", "hostNetwork: true", "hostNetwork: true\n  resources: {limits: {cpu: 10m}}", "spec.resources: must not be set on a stand-in"},
		{"labels of the node", "hostNetwork: true", "hostNetwork: true\n  nodeSelector: {a: b}", "line 9: spec.nodeSelector: must not be set on a stand-in"},
		{"an image that is always pulled", "name: setup,", "name: setup, imagePullPolicy: Always,", "spec.initContainers[0].imagePullPolicy: must not be Always"},
		{"an image without a version", `[{name: dns, image: "dns:1"}]`, "[{name: dns, image: dns}]", "spec.containers[0].imagePullPolicy: must not be Always"},
		{"a volume that is always pulled", "hostNetwork: true", "hostNetwork: true\n  volumes: [{name: v, image: {reference: dns}}]", "spec.volumes[0].image.pullPolicy: must not be Always"},
		{"no priority", "  priority: 2000001000\n", "", "a stand-in requires priorityClassName: system-node-critical and priority: 2000001000"},
		{"an etcd", `containers: [{name: dns, image: "dns:1"}]`, `containers: [{name: etcd, image: "etcd:3.7.3-0", command: [etcd]}]`, "etcd cannot have a stand-in"},
		{"an API server that takes the port", `containers: [{name: dns, image: "dns:1"}]`, apiServer + "]}]", "requires --permit-port-sharing=true"},
		{"an API server that shares the port", `containers: [{name: dns, image: "dns:1"}]`, apiServer + ", --permit-port-sharing]}]", ""},
	} {
		text := standsIn(c.old, c.next)
		if c.old != "" && text == standsIn("", "") {
			t.Fatalf("%s: %q is not in the manifest", c.name, c.old)
		}
		_, err := Check([]byte(text), "cp-1")
		if said := errorText(err); c.says == "" && err != nil || !strings.Contains(said, c.says) {
			t.Errorf("%s: %q, want %q", c.name, said, c.says)
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// Any other static Pod may have all that a stand-in must not.
func TestOnlyAStandInHasTheseRules(t *testing.T) {
	text := spec("nodeSelector: {a: b}\nhostNetwork: true")
	if _, err := Check([]byte(strings.Replace(text, "image: i", "image: i, ports: [{containerPort: 53}], resources: {requests: {cpu: 10m}}", 1)), "cp-1"); err != nil {
		t.Error(err)
	}
}
