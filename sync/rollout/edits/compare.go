package edits

import (
	"bytes"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/keyring"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/podyaml"
	"github.com/perch-gitops/perch/sync/standin"
)

// IsSafe reports whether an edit may stay in place of another manifest. It may not if it defines another Pod, changes a version,
// for which package upgraderepair has the rules, or puts the cluster's data at risk.
func (k *Keeper) IsSafe(base, edit render.Manifest) bool {
	if edit.String() != base.String() || standin.IsStandIn(base.Pod) || changesVersion(base, edit) {
		return false
	}
	if manifestset.RunsEtcd(base) {
		both := k.store.WithVolumes(render.Manifests{base, edit})
		if !keepsData(both[0], both[1]) {
			return false
		}
	}
	base.Volumes = nil // Only the reconcile loop may decrypt them.
	return !manifestset.ChangesEncryption(&base, &edit) || keepsKeys(k.volumes.ReadKeyring(base), k.volumes.ReadKeyring(edit))
}

// AreMountedFilesSafe is like IsSafe for the edits of the files that an installed Pod mounts.
func (k *Keeper) AreMountedFilesSafe(installed render.Manifest) bool {
	desired := k.store.WithVolumes(render.Manifests{installed})[0]
	if manifestset.RunsEtcd(installed) && !keepsData(desired, installed) {
		return false
	}
	return keepsKeys(k.volumes.ReadUneditedKeyring(desired), k.volumes.ReadKeyring(installed))
}

func changesVersion(base, edit render.Manifest) bool {
	return slices.ContainsFunc(controlplane.Detect(edit.Pod), func(c controlplane.Component) bool {
		old, exists := controlplane.Find(base.Pod, c.Name)
		return exists && c.Release() != "" && c.Release() != old.Release()
	})
}

func keepsData(base, edit render.Manifest) bool {
	data := etcd.LocateData(edit)
	return manifestset.RunsEtcd(edit) && !data.ForcesNewCluster && etcd.LocateData(base).IsKeptBy(data)
}

// keepsKeys is true if the keys of the base are unknown, because the edit may then replace a configuration that has disappeared.
func keepsKeys(base, edit keyring.Keyring) bool {
	return !base.HasEncryptionKeys() || (edit.HasEncryptionKeys() && !base.LosesKeyTo(edit))
}

// looksWrittenByKubeadm reports whether a file has no stamp, and the form in which kubeadm serializes a Pod
// (WriteStaticPodToDisk and ComponentPod in cmd/kubeadm/app/util/staticpod).
func looksWrittenByKubeadm(m render.Manifest) bool {
	return m.Stamp.Digest == "" && m.Pod.Labels["tier"] == "control-plane" && bytes.HasSuffix(m.Data, []byte("\nstatus: {}\n"))
}

// IsEquivalent reports whether two manifests differ at most in their stamps, and in the order of flags with different names.
func IsEquivalent(a, b render.Manifest) bool {
	if a.Digest == b.Digest {
		return true
	}
	sortedA, errA := withSortedFlags(a)
	sortedB, errB := withSortedFlags(b)
	return errA == nil && errB == nil && sortedA.Digest == sortedB.Digest
}

func withSortedFlags(m render.Manifest) (render.Manifest, error) {
	document, err := podyaml.Decode(m)
	if err != nil {
		return render.Manifest{}, err
	}
	for _, c := range slices.Concat(m.Pod.Spec.InitContainers, m.Pod.Spec.Containers) {
		container := podyaml.FindContainer(document, c.Name)
		for field, words := range map[string][]string{"command": c.Command, "args": c.Args} {
			if container != nil && len(words) > 0 {
				container[field] = sortFlags(words)
			}
		}
	}
	return podyaml.Encode(m.File, document)
}

// sortFlags sorts each run of consecutive flags by name. The copies of a flag keep their order, because the last one may win.
func sortFlags(words []string) (sorted []string) {
	flags := controlplane.ParseFlags(words)
	for len(flags) > 0 {
		count := 1
		for count < len(flags) && flags[count].Start == flags[count-1].End {
			count++
		}
		run := flags[:count]
		sorted = append(sorted, words[len(sorted):run[0].Start]...)
		slices.SortStableFunc(run, func(a, b controlplane.Flag) int { return strings.Compare(a.Name, b.Name) })
		for _, flag := range run {
			sorted = append(sorted, words[flag.Start:flag.End]...)
		}
		flags = flags[count:]
	}
	return append(sorted, words[len(sorted):]...)
}
