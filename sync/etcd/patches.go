package etcd

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/sync/guard"
)

// checkPatchVersions objects to a minor upgrade while any member runs a patch release that is too old for it,
// regardless of this node's manifest. Members that do not respond are covered by checkHealth.
func (c cluster) checkPatchVersions(next *version.Version) []guard.Objection {
	self, _ := c.findLocalMember()
	running, err := version.ParseGeneric(self.status.GetVersion())
	if err != nil || next == nil {
		return nil
	}
	if next.Major() != running.Major() || next.Minor() != running.Minor()+1 {
		return nil
	}
	minor := formatMinor(running)
	rule, hasRule := guard.EtcdPatchRules[minor]
	if !hasRule {
		return nil
	}
	var outdated []string
	for _, m := range c.members {
		v, err := version.ParseGeneric(m.status.GetVersion())
		if err == nil && formatMinor(v) == minor && v.Patch() < rule.MinPatch {
			outdated = append(outdated, fmt.Sprintf("member %s runs %s", m, v))
		}
	}
	if len(outdated) == 0 {
		return nil
	}
	minVersion := fmt.Sprintf("%s.%d", minor, rule.MinPatch)
	reason := fmt.Sprintf("upgrading to etcd %s requires all members to run %s or later, but %s; upgrade all members to %s or later first, in a separate commit",
		formatMinor(next), minVersion, strings.Join(outdated, ", "), rule.Recommended)
	return []guard.Objection{guard.EtcdMemberPatchVersion.Object(reason, minVersion)}
}

func formatMinor(v *version.Version) string { return fmt.Sprintf("%d.%d", v.Major(), v.Minor()) }
