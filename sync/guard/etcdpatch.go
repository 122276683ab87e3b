package guard

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/render"
)

// PatchRule specifies the patch release that all etcd members must run before any member is upgraded to the next minor
// version.
type PatchRule struct {
	// MinPatch is the oldest patch release that supports the upgrade.
	MinPatch uint
	// Recommended is the version to which older members should be upgraded first.
	Recommended string
	// reason explains the requirement to the user.
	reason string
}

// EtcdPatchRules maps minor versions to their rules. This package applies them to a node's manifests, and sync/etcd
// applies them to the running members.
var EtcdPatchRules = map[string]PatchRule{
	// https://etcd.io/blog/2025/zombie_members_upgrade/ requires 3.5.26.
	// https://etcd.io/docs/v3.7/upgrades/upgrade_3_6/ later raised this to 3.5.32 (etcd-io/website#1203) for clusters
	// with v2 API data. Kubernetes stores no such data, so 3.5.32 is recommended but not required.
	"3.5": {26, "3.5.32", "otherwise removed members can reappear and make the cluster unavailable"},
	// https://etcd.io/docs/v3.7/upgrades/upgrade_3_7/
	"3.6": {11, "3.6.11", "older versions may be incompatible with 3.7"},
}

// checkEtcdPatch objects to a minor upgrade of etcd from a patch release that is too old.
func checkEtcdPatch(c Change, m versionChange) []Objection {
	from, to := m.from.version, m.to.version
	rule, hasRule := EtcdPatchRules[formatMinor(from, 0)]
	isTooOld := hasRule && hasPatch(from) && from.Patch() < rule.MinPatch
	if c.IsDriftRepair || m.minorDelta() != 1 || !isTooOld {
		return nil
	}
	reason := fmt.Sprintf("upgrading to etcd %s requires all members to run %s.%d or later (%s); %s",
		formatMinor(to, 0), formatMinor(from, 0), rule.MinPatch, rule.reason, describeUpgradePath(from, to))
	return []Objection{EtcdPatchVersion.Object(reason, m.from, m.formatTarget())}
}

// describeUpgradePath lists the steps for upgrading etcd to a later minor version. If the current patch release is
// unknown, the list includes the patch upgrade that may be required.
func describeUpgradePath(from, to *version.Version) string {
	var steps []string
	for offset := range minorDelta(to, from) {
		minor := formatMinor(from, offset)
		rule, hasRule := EtcdPatchRules[minor]
		needsPatch := hasRule && (!hasPatch(from) || from.Patch() < rule.MinPatch)
		switch {
		case offset == 0 && !needsPatch:
		case hasRule:
			steps = append(steps, rule.Recommended+" or later")
		default:
			steps = append(steps, minor)
		}
	}
	steps = append(steps, to.String())
	return "upgrade all members to " + strings.Join(steps, ", then to ") + ", each in a separate commit"
}

// hasPatch reports whether a version specifies a patch release. A tag such as "3.5" may refer to any patch release.
func hasPatch(v *version.Version) bool { return len(v.Components()) > 2 }

// UpgradeAdvice returns the action to take before another tool upgrades the installed etcd to the next minor version,
// or "" if none is needed. `kubeadm upgrade` does not check the patch release, and it bypasses the guards.
func UpgradeAdvice(installed render.Manifests) string {
	for _, p := range findInstances(installed, etcd) {
		if p.version == nil || !hasPatch(p.version) {
			continue
		}
		rule, hasRule := EtcdPatchRules[formatMinor(p.version, 0)]
		if hasRule && p.version.Patch() < rule.MinPatch {
			return fmt.Sprintf("%s is too old to upgrade to %s (%s), and kubeadm does not check this; "+
				"upgrade all members to %s or later before running `kubeadm upgrade`, or pass --etcd-upgrade=false",
				p, formatMinor(p.version, 1), rule.reason, rule.Recommended)
		}
	}
	return ""
}
