package guard

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/render"
)

const (
	etcd                   = controlplane.Etcd
	apiServer              = controlplane.APIServer
	controllerManager      = controlplane.ControllerManager
	scheduler              = controlplane.Scheduler
	cloudControllerManager = controlplane.CloudControllerManager
	kubelet                = "kubelet" // no Pod
)

// part is one component of a node, with its version.
type part struct {
	name      string // the Pod's, without the node's
	component string
	version   *version.Version // nil if the tag is none
	flags     []string         // their names
	wave      int
	after     bool // it is as the change wants it

	image    string
	settings controlplane.Settings
	hostFile func(file string) string // returns where a file of the container is on the host, or an empty string
}

// nameAndRelease names a part with the version of its image, or else the beginning of the image's digest, if it has either.
func (p part) nameAndRelease() string {
	if p.version != nil {
		return p.String()
	}
	if _, digest, isPinned := strings.Cut(p.image, "@sha256:"); isPinned {
		return p.name + " sha256:" + sanitize.Hash(digest)
	}
	return p.name
}

// String names a part whose version is known: "kube-system/etcd 3.7.3".
func (p part) String() string { return p.name + " " + p.version.String() }

// parts returns those of a set that are one of the components.
func parts(set render.Manifests, components ...string) []part {
	var found []part
	for _, m := range set {
		for _, c := range controlplane.Of(m.Pod) {
			if !slices.Contains(components, c.Name) {
				continue
			}
			hostFile := func(file string) string {
				onHost, _ := controlplane.HostFile(m.Pod, c.Container, file) // The path is empty after an error.
				return onHost
			}
			found = append(found, part{name: m.String(), component: c.Name, version: c.Version(), flags: c.Flags(), wave: m.Wave(),
				image: c.Container.Image, settings: c.Settings, hostFile: hostFile})
		}
	}
	return found
}

// minors is by how many minor releases a is newer than b. A major release is further than any minor.
func minors(a, b *version.Version) int {
	const major = 1000
	return (int(a.Major())-int(b.Major()))*major + int(a.Minor()) - int(b.Minor())
}
