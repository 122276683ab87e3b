package guard

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// PatchRule is what every member of a minor release has to run before the first one of the next minor starts.
type PatchRule struct {
	Least uint   // the patch release
	Take  string // the version to go to where it is older
	why   string // the reason, for a person
}

// BeforeNextEtcd has the rules by minor release: for a node's manifests here, and in sync/etcd for the members that run.
var BeforeNextEtcd = map[string]PatchRule{
	// https://etcd.io/blog/2025/zombie_members_upgrade/ asks for 3.5.26. https://etcd.io/docs/v3.7/upgrades/upgrade_3_6/ names 3.5.32 since
	// (etcd-io/website#1203), for clusters that have data of etcd's API v2. Kubernetes has none, so 3.5.32 is advice and not the limit.
	"3.5": {26, "3.5.32", "else members that were removed can come back, and the cluster stops working"},
	// https://etcd.io/docs/v3.7/upgrades/upgrade_3_7/
	"3.6": {11, "3.6.11", "older ones may not work together with 3.7"},
}

// etcdPatch objects to an etcd that goes to the next minor release from a patch that is too old for it. Its guard is not EtcdVersion: by
// that one the rollout knows that data do not go back to an older etcd, and this rule is about the way up.
func etcdPatch(c Change, m move) []Objection {
	from, to := m.from.version, m.to.version
	rule, ruled := BeforeNextEtcd[minorOf(from, 0)]
	if c.Undoes || !ruled || m.minors() != 1 || !hasPatch(from) || from.Patch() >= rule.Least {
		return nil
	}
	// The Of text is a released identifier. Do not change it.
	return []Objection{{Guard: nodeselect.VersionSkew, Of: m.String(), Reason: fmt.Sprintf("before etcd %s all members have to run %s.%d or later, %s; %s",
		minorOf(to, 0), minorOf(from, 0), rule.Least, rule.why, wayUp(from, to))}}
}

// wayUp tells how an etcd gets to a later minor release. Where the patch is not known, the step that it may need is among them.
func wayUp(from, to *version.Version) string {
	var steps []string
	for away := range minors(to, from) {
		minor := minorOf(from, away)
		rule, ruled := BeforeNextEtcd[minor]
		switch {
		case away == 0 && (!ruled || hasPatch(from) && from.Patch() >= rule.Least):
		case ruled:
			steps = append(steps, rule.Take+" or later")
		default:
			steps = append(steps, minor)
		}
	}
	steps = append(steps, to.String())
	return "first take all members to " + strings.Join(steps, ", then to ") + ", each in a commit of its own"
}

// hasPatch says whether a tag names a patch release. One like "3.5" may be any.
func hasPatch(v *version.Version) bool { return len(v.Components()) > 2 }

// BeforeUpgrade says what to do about an etcd in place before something else than perch takes it to the next minor release: `kubeadm upgrade` asks
// for no patch, and no guard sees it. It is empty where nothing has to be done.
func BeforeUpgrade(inPlace render.Manifests) string {
	for _, p := range parts(inPlace, etcd) {
		if p.version == nil || !hasPatch(p.version) {
			continue
		}
		if rule, ruled := BeforeNextEtcd[minorOf(p.version, 0)]; ruled && p.version.Patch() < rule.Least {
			return fmt.Sprintf("%s is too old to go to %s, where the next `kubeadm upgrade` may take it, which does not ask: %s; first take all members to %s or later, or give kubeadm --etcd-upgrade=false",
				p, minorOf(p.version, 1), rule.why, rule.Take)
		}
	}
	return ""
}
