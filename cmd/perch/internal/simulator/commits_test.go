package simulator

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/render"
)

// content is what a commit says: by Pod its version, with ":bad" or ":slow" behind it, or ":port" if it takes the port that others may want.
type content map[string]string

const fleetFile = `apiVersion: perch/v1alpha1
kind: Fleet
overlays: [%s]
rollout: {groups: [%s, maxUnavailable: %d}]}
`

// The groups that a fleet may have.
const (
	oneFirst    = "{name: first, nodeNames: [n1]}, {name: then, nodeNames: [n2, n3]"
	oneGroup    = "{name: then, nodeNames: [n1, n2, n3]"
	canaryFirst = "{name: canary, nodeNames: [n2], soak: 10m}, {name: first, nodeNames: [n1]}, {name: then, nodeNames: [n3]" // many commits do not change n1
)

// pods are those that commits are about. The last one is for the second group alone.
var pods = []string{"etcd", "kube-apiserver", "web", "dns", "proxy"}

// on is what a commit says to a node.
func (c content) on(node string) content {
	if node != "n1" {
		return c
	}
	c = maps.Clone(c)
	delete(c, "proxy")
	return c
}

// bad reports whether a Pod of it does not become healthy.
func (c content) bad() bool {
	for _, version := range c {
		if strings.HasSuffix(version, ":bad") {
			return true
		}
	}
	return false
}

// controls reports whether an API server is among them. A guard keeps it on a node that has one.
func (c content) controls() bool { return c["kube-apiserver"] != "" }

// with has one Pod more, or in another version.
func (c content) with(e event) content {
	c = maps.Clone(c)
	c.set(pods[e.a%len(pods)], versions[e.b%len(versions)])
	return c
}

// set gives a Pod another version. The port goes with it, if that one takes it: two that want it are no commit that a node takes.
func (c content) set(pod, version string) {
	for other := range c {
		if strings.HasSuffix(version, ":port") {
			c[other] = strings.TrimSuffix(c[other], ":port")
		}
	}
	c[pod] = version
}

var versions = []string{"1", "2", "3", "2:bad", "3:bad", "4:slow", takesPort}

const takesPort = "5:port"

// renamed has the port go from one Pod to another one, which takes the place of the first.
func (c content) renamed() content {
	from, to := "web", "dns"
	if c[from] == "" || c[to] == takesPort {
		from, to = to, from
	}
	c = maps.Clone(c)
	delete(c, from)
	c.set(to, takesPort)
	return c
}

// anew changes any number of Pods at once, and adds and removes those that are none of the control plane.
func (c content) anew(e event) content {
	r := rand.New(rand.NewPCG(uint64(e.a), uint64(e.b)))
	next := maps.Clone(c)
	for _, pod := range pods {
		switch r.IntN(4) {
		case 0:
			next.set(pod, versions[r.IntN(len(versions))])
		case 1:
			if pod != "etcd" && pod != "kube-apiserver" {
				delete(next, pod)
			}
		}
	}
	if !slices.ContainsFunc(pods, func(pod string) bool { return next.on("n1")[pod] != "" }) {
		next["web"] = "1"
	}
	return next
}

// podImages are without their registry, which manifestOf adds.
var podImages = map[string]string{"etcd": "etcd:3.6.16-0", "kube-apiserver": "kube-apiserver:v1.37.2", "web": "web:1", "dns": "dns:1", "proxy": "proxy:1", standInPod: "vip:1",
	controllerManager: "kube-controller-manager:v1.37.2"}

// waves have a Pod changed before etcd: much may happen until its turn comes.
var waves = map[string]int{"kube-apiserver": 10, controllerManager: 20, "web": 30, "proxy": 30}

// manifestOf says by the image alone which version it is of, and how that fares, if that is 1 or 2: from one to the other the kubelet can update a Pod in
// place. All others have the image of version 1, and say it by the environment, of which a running container learns nothing. A suffix such as
// "@v1.38.0" replaces the tag of the image, the behavior "audit" adds an audit policy, and "defragments" makes etcd
// do that when it starts.
func manifestOf(name, version string) string {
	version, tag, _ := strings.Cut(version, "@")
	version, behaves, _ := strings.Cut(version, ":")
	registry, ports := "v1.example.com/", ""
	if behaves == "port" {
		ports = "{containerPort: 80}"
	}
	if version == "1" || version == "2" {
		registry = strings.TrimSuffix("v"+version+"-"+behaves, "-") + ".example.com/"
		version, behaves = "", ""
	}
	annotations, command, mounts := "", "", ""
	switch name {
	case "etcd", "kube-apiserver", controllerManager:
		command = name
	case "web", "dns":
		annotations = ", perch/check-command: check"
	}
	if behaves == "audit" {
		command += ", --audit-policy-file=" + hostMountPath + "/audit.yaml"
	}
	if behaves == "defragments" {
		command += ", --bootstrap-defrag-threshold-megabytes=32"
	}
	if flag := map[string]string{"etcd": "--listen-client-urls", "kube-apiserver": "--etcd-servers"}[name]; flag != "" && strings.HasPrefix(version, withEtcdServers) {
		command += `, "` + flag + `=http://localhost:2379"`
		if name == "kube-apiserver" {
			command += ", --shutdown-delay-duration=3s"
		}
	}
	image := imageOf(name, version)
	if tag != "" {
		image = name + ":" + tag
	}
	if name == "kube-apiserver" {
		mounts = fmt.Sprintf("    volumeMounts: [{name: pki, mountPath: %s, readOnly: true}]\n  volumes: [{name: pki, hostPath: {path: %[1]s}}]\n", hostMountPath)
	}
	return fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {name: %s, namespace: kube-system, labels: {component: %s}, annotations: {perch/wave: "%d"%s}}
spec:
  hostNetwork: true
  containers:
  - name: %s
    image: %s
    command: [%s]
    ports: [%s]
    env: [{name: BEHAVES, value: "%s"}, {name: VERSION, value: "%s"}]
%s`, name, name, waves[name], annotations, name, registry+image, command, ports, behaves, version, mounts)
}

// versionOf is what a commit would say of a Pod; empty if there is none.
func versionOf(m render.Manifest) string {
	if m.Pod == nil {
		return ""
	}
	container := m.Pod.Spec.Containers[len(m.Pod.Spec.Containers)-1] // A temporary API server follows its etcd.
	if len(container.Env) < 2 {
		return "of the first release"
	}
	if version := container.Env[1].Value; version != "" {
		return strings.TrimSuffix(version+":"+container.Env[0].Value, ":")
	}
	registry, _, _ := strings.Cut(container.Image, ".example.com/")
	return strings.Replace(strings.TrimPrefix(registry, "v"), "-", ":", 1)
}
