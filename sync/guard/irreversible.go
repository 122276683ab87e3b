package guard

import (
	"fmt"
	"strings"
)

// ListIrreversibleSteps describes the parts of a change that a revert does not undo, because they affect the stored data.
func ListIrreversibleSteps(c Change) (steps []string) {
	etcdSteps := planTransitions(c.findVersionedInstances(c.Before, etcd), c.findVersionedInstances(c.After, etcd))
	for _, m := range findVersionChanges(etcdSteps, etcd) {
		if m.minorDelta() > 0 { // See checkEtcdVersion.
			steps = append(steps, fmt.Sprintf("%s: once all members run etcd %s, they migrate their data, and %s cannot start on it",
				m, formatMinor(m.to.version, 0), formatMinor(m.from.version, 0)))
		}
	}
	for _, m := range c.findAPIServerChanges() {
		from := formatMinor(m.from.effectiveVersion(), 0)
		to := formatMinor(m.to.effectiveVersion(), 0)
		if m.minorDelta() > 0 { // See checkFinalUpgrade.
			steps = append(steps, fmt.Sprintf("%s: the upgrade to Kubernetes %s is final, because the API server may store "+
				"objects and fields that %s does not support", m.to, to, from))
		}
		// The minimum defaults to the version before the effective one; see minCompatibilityFlag.
		oldMinimum := NewerMinor(formatMinor(m.to.effectiveVersion(), -1), formatOptionalMinor(m.from.settings.MinCompatibilityVersion()))
		if minimum := formatOptionalMinor(m.to.settings.MinCompatibilityVersion()); isOlderMinor(oldMinimum, minimum) {
			steps = append(steps, fmt.Sprintf("%s: after %s=%s, no older API server may read the cluster's data", m.to, minCompatibilityFlag, minimum))
		}
	}
	for _, step := range planTransitions(findInstances(c.Before, apiServer), findInstances(c.After, apiServer)) {
		if step.added == nil || len(step.removed) == 0 || step.removed[0].settings.IncompleteReason != "" {
			continue
		}
		if len((flagChange{old: *step.added, next: step.removed[0]}).checkEncryption()) > 0 {
			steps = append(steps, fmt.Sprintf("%s: once the API server has encrypted data, it cannot read it without --%s", step.added.name, encryptionFlag))
		} else if resources := step.removed[0].readKeyNames().ListNewlyEncrypted(step.added.readKeyNames()); len(resources) > 0 {
			steps = append(steps, fmt.Sprintf("%s: the API server starts to encrypt %s, which a revert does not decrypt, so it needs the key from now on",
				step.added.name, strings.Join(resources, ", ")))
		}
	}
	return steps
}
