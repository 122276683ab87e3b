package etcd

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/sync/guard"
)

// patches objects to the next minor release while any member runs a patch that is too old for it, whatever this node's manifest says. A
// member that does not answer is objected to in any case.
func (c cluster) patches(next *version.Version) []guard.Objection {
	own, _ := c.ownMember()
	runs, err := version.ParseGeneric(own.status.GetVersion())
	if err != nil || next == nil || next.Major() != runs.Major() || next.Minor() != runs.Minor()+1 {
		return nil
	}
	minor := minorOf(runs)
	rule, ruled := guard.BeforeNextEtcd[minor]
	if !ruled {
		return nil
	}
	var old []string
	for _, m := range c.members {
		v, err := version.ParseGeneric(m.status.GetVersion())
		if err == nil && minorOf(v) == minor && v.Patch() < rule.Least {
			old = append(old, fmt.Sprintf("member %s runs %s", m, v))
		}
	}
	if len(old) == 0 {
		return nil
	}
	least := fmt.Sprintf("%s.%d", minor, rule.Least)
	// The Of text is a released identifier. Do not change it.
	return objection("members older than "+least, "before etcd %s all members have to run %s or later, and %s; first take all members to %s or later, in a commit of its own",
		minorOf(next), least, strings.Join(old, ", "), rule.Take)
}

func minorOf(v *version.Version) string { return fmt.Sprintf("%d.%d", v.Major(), v.Minor()) }
