package guard

import (
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

const etcdFlagReplacements = "replace --experimental-initial-corrupt-check=true with --feature-gates=InitialCorruptCheck=true and " +
	"--experimental-watch-progress-notify-interval with --watch-progress-notify-interval; for other flags, see " +
	"https://etcd.io/docs/v3.7/upgrades/upgrade_3_6/"

// checkEtcdFlags objects to an upgrade to etcd 3.7 that keeps flags removed in that release, because etcd would fail to
// start (https://etcd.io/docs/v3.7/upgrades/upgrade_3_7/#flags-removed). The manifests that kubeadm generated for etcd
// 3.5 and 3.6 contain two such flags (kubernetes/kubeadm#3240).
func checkEtcdFlags(m versionChange) []Objection {
	removed := listExperimentalFlags(m.to.flags)
	isUpgradeTo37 := m.minorDelta() == 1 && formatMinor(m.to.version, 0) == "3.7"
	if len(removed) == 0 || !isUpgradeTo37 {
		return nil
	}
	const reason = "etcd 3.7 does not support --experimental-* flags; in the same commit, " + etcdFlagReplacements
	return []Objection{EtcdExperimentalFlags.Object(reason, m.from, m.formatTarget(), strings.Join(removed, ", "))}
}

// EtcdFlagWarnings returns a warning for each etcd whose flags checkEtcdFlags would refuse at the next minor version. If another tool
// makes that upgrade, perch cannot restore any of the Pod's settings from Git.
func EtcdFlagWarnings(set render.Manifests) (warnings []lifecycle.Advice) {
	for _, member := range findInstances(set, controlplane.Etcd) {
		removed := listExperimentalFlags(member.flags)
		if len(removed) > 0 && member.version != nil && formatMinor(member.version, 0) == "3.6" {
			warnings = append(warnings, lifecycle.Advice{
				Problem: fmt.Sprintf("Pod %s has flags that etcd 3.7 does not support, so a plain `kubeadm upgrade` would cost it all settings from Git", member.name),
				Detail:  strings.Join(removed, ", "),
				Fix:     "before that upgrade, " + etcdFlagReplacements,
			})
		}
	}
	return warnings
}

// listExperimentalFlags keeps the order of the flags, which are sorted, so the list is the same on every node.
func listExperimentalFlags(names []string) (flags []string) {
	for _, name := range names {
		if strings.HasPrefix(name, "experimental-") {
			flags = append(flags, "--"+name)
		}
	}
	return flags
}
