package guard

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// checkDroppedMounts objects to the loss of a mount that provides a file which a flag still names. A rehearsal replaces
// some of these files, and so would pass.
func checkDroppedMounts(before, after render.Manifests) (objections []Objection) {
	const reason = "a flag still names a file there, without which the program would exit; keep the mount, or drop that flag too"
	before = withoutStandIns(before)
	after = withoutStandIns(after)
	for _, m := range after {
		for _, next := range controlplane.Detect(m.Pod) {
			current := findPredecessor(before, after, m, next.Name)
			for flag, value := range next.UnmountedFiles() {
				mount := findLostMount(current.Container, next.Container, value)
				if mount != nil && slices.Contains(current.Values(flag), value) && readsFile(next, flag, value) {
					objection := DroppedMount.Object(reason, m, mount.MountPath)
					objections = appendUnique(objections, objection.attribute(m.String(), harm{component: next.Name, detail: mount.MountPath}))
				}
			}
		}
	}
	return objections
}

// findLostMount returns the earlier mount of a file that is no longer mounted, or nil. The value of a flag may name several files.
func findLostMount(current, next corev1.Container, value string) *corev1.VolumeMount {
	for _, file := range controlplane.ListPaths(value) {
		if mount := controlplane.FindMount(current, file); mount != nil && !controlplane.IsMounted(next, file) {
			return mount
		}
	}
	return nil
}

// findPredecessor returns a component of the earlier Pod with the same name or, after a rename, of a Pod that is gone. It
// returns the zero value for a new Pod.
func findPredecessor(before, after render.Manifests, m render.Manifest, component string) controlplane.Component {
	candidates := selectPod(before, m.String())
	if len(candidates) == 0 {
		candidates = slices.DeleteFunc(slices.Clone(before), func(old render.Manifest) bool {
			return len(selectPod(after, old.String())) > 0
		})
	}
	_, found, _ := controlplane.FindAmong(candidates.ListPods(), component)
	return found
}

func selectPod(set render.Manifests, pod string) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool { return m.String() != pod })
}

// readsFile reports whether a component needs a file that one of its flags names.
func readsFile(c controlplane.Component, flag, file string) bool {
	switch {
	case strings.HasSuffix(flag, "dir"), strings.HasSuffix(flag, "-path"), controlplane.IsLogFlag(flag):
		return false // The program creates these, and etcd's directories have their own rule.
	case file != c.Get(flag): // The last copy of a flag usually wins. The rehearsal finds the files of the others.
		return false
	case flag == "kubeconfig": // See ApplyTo in k8s.io/kubernetes/cmd/kube-scheduler/app/options.
		return c.Get("config") == ""
	case strings.HasSuffix(flag, "-kubeconfig"), strings.HasPrefix(flag, "cluster-signing-"), flag == "audit-webhook-config-file":
		return c.NeedsUnrehearsedFile(flag)
	default:
		return true
	}
}
