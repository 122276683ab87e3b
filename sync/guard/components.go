package guard

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

const (
	etcd                   = controlplane.Etcd
	apiServer              = controlplane.APIServer
	controllerManager      = controlplane.ControllerManager
	scheduler              = controlplane.Scheduler
	cloudControllerManager = controlplane.CloudControllerManager
	kubelet                = "kubelet" // The kubelet has no Pod. This name is a released identifier in overrides.
)

// instance is a control-plane component, or the kubelet, on a node.
type instance struct {
	// name is the Pod's namespace and name, without the node name suffix.
	name      string
	component string
	// version is nil if the image tag is not a version.
	version *version.Version
	// flags holds the sorted flag names.
	flags []string
	wave  int
	// isUpdated is true if the instance is in the state that the change produces.
	isUpdated bool

	image    string
	settings controlplane.Settings
	// hostFile returns the host path of a file in the container, or "" if there is none.
	hostFile func(file string) string
	// volumes holds the Pod's ConfigMaps and Secrets, as far as they are known.
	volumes []configmap.Directory
}

// nameAndRelease returns the Pod name followed by the image's version or, failing that, its abbreviated digest. The
// format is a released identifier in overrides. Do not change it.
func (p instance) nameAndRelease() string {
	if p.version != nil {
		return p.String()
	}
	if _, digest, isPinned := strings.Cut(p.image, "@sha256:"); isPinned {
		return p.name + " sha256:" + sanitize.ShortHash(digest)
	}
	return p.name
}

// String formats an instance whose version is known, such as "kube-system/etcd 3.7.3". The format is a released
// identifier in overrides. Do not change it.
func (p instance) String() string { return p.name + " " + p.version.String() }

// findInstances returns the instances of the given components in a set of manifests.
func findInstances(set render.Manifests, components ...string) []instance {
	var found []instance
	for _, m := range set {
		for _, name := range controlplane.ListComponentNames(m.Pod) {
			if !slices.Contains(components, name) {
				continue
			}
			c, _ := controlplane.Find(m.Pod, name)
			hostFile := func(file string) string {
				onHost, _ := controlplane.HostFile(m.Pod, c.Container, file) // The path is empty after an error.
				return onHost
			}
			found = append(found, instance{name: m.String(), component: c.Name, version: c.Version(), flags: c.Flags(), wave: m.Wave(),
				image: c.Container.Image, settings: c.Settings, hostFile: hostFile, volumes: m.Volumes})
		}
	}
	return found
}

// minorDelta returns the number of minor versions by which a is newer than b. A difference in the major version
// outweighs any difference in the minor version.
func minorDelta(a, b *version.Version) int {
	const majorWeight = 1000
	return (int(a.Major())-int(b.Major()))*majorWeight + int(a.Minor()) - int(b.Minor())
}
