package manifestset

import (
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// FindAPIServerFile returns the file name of the API server's manifest, or an empty string.
func FindAPIServerFile(set render.Manifests) string {
	for _, manifest := range set {
		if controlplane.HasComponent(manifest.Pod, controlplane.APIServer) {
			return manifest.File
		}
	}
	return ""
}

// FindAPIServer returns the manifest of the API server, or nil.
func FindAPIServer(set render.Manifests) *render.Manifest { return set.Of(FindAPIServerFile(set)) }

// FindEtcd returns the etcd that a Pod runs, or the zero value.
func FindEtcd(m render.Manifest) controlplane.Component {
	component, _ := controlplane.Find(m.Pod, controlplane.Etcd)
	return component
}

// RunsEtcd reports whether a Pod runs an etcd member.
func RunsEtcd(m render.Manifest) bool { return controlplane.HasComponent(m.Pod, controlplane.Etcd) }

// RunsServer reports whether a Pod runs etcd or an API server.
func RunsServer(m render.Manifest) bool {
	return RunsEtcd(m) || controlplane.HasComponent(m.Pod, controlplane.APIServer)
}

// FindEtcdCounterpart returns the manifest in another set that runs the same etcd member as m, which belongs to the set own.
// That is the etcd in the same file or, if the Pod is renamed, one in a file that own lacks. It returns nil if m does not
// run etcd.
func FindEtcdCounterpart(m render.Manifest, own, other render.Manifests) *render.Manifest {
	if !RunsEtcd(m) {
		return nil
	}
	candidates := WithoutFilesOf(other, own)
	if same := other.Of(m.File); same != nil {
		candidates = render.Manifests{*same}
	}
	if i := slices.IndexFunc(candidates, RunsEtcd); i >= 0 {
		return &candidates[i]
	}
	return nil
}

// ChangesEncryption reports whether two API servers read different encryption configurations. The host path of a Secret or
// a ConfigMap is derived from its content.
func ChangesEncryption(old, next *render.Manifest) bool {
	return old != nil && next != nil && LocateEncryptionConfig(old) != LocateEncryptionConfig(next)
}

// LocateEncryptionConfig returns the host path of an API server's encryption configuration or, if it has none, the path in
// the container. It returns "" without the flag.
func LocateEncryptionConfig(m *render.Manifest) string {
	server, _ := controlplane.Find(m.Pod, controlplane.APIServer)
	file := server.Get(controlplane.EncryptionConfigFlag)
	if hostFile, err := controlplane.HostFile(m.Pod, server.Container, file); err == nil {
		return hostFile
	}
	return file
}

// IsWorker reports whether a set has no component of the control plane.
func IsWorker(set render.Manifests) bool {
	return !slices.ContainsFunc(set, func(m render.Manifest) bool { return len(controlplane.Detect(m.Pod)) > 0 })
}
