package upgraderepair

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// Warnings returns a warning if the API server has lost its encryption or audit, one if the node has versions that Git
// lacks, and one for each upgraded Pod that runs without the settings from Git. next is the newest revision, and may be empty.
func (u Repairer) Warnings(next state.Revision) []state.Warning {
	scan, err := u.dir.Scan()
	if err != nil {
		return nil // The sync reports the error.
	}
	upgrades := Find(scan, u.ledger.KnownManifestSets()...)
	if len(upgrades) == 0 {
		return nil
	}
	var list []lifecycle.Advice
	fix := "Git already has this version; if the commit does not arrive, `perch status` on the node shows why"
	if unrecorded := slices.DeleteFunc(slices.Clone(upgrades), func(m Upgrade) bool { return m.IsKeptBy(next.Manifests) }); len(unrecorded) > 0 {
		list = append(list, adviseOnRecording(unrecorded))
		fix = list[0].Fix
	}
	u.acquire()
	defer u.lock.Unlock()
	for _, upgrade := range upgrades {
		if seen, exists := u.seen[upgrade.Manifest.File]; exists && seen.Digest != upgrade.Manifest.Digest {
			continue // The watcher is about to repair it.
		}
		if repair, _ := u.planRepair(replacement{found: upgrade.Manifest}); repair != nil { // A repair logs the error.
			if len(repair.lostProtections) > 0 { // This is the most urgent warning.
				problem := "the API server runs without " + strings.Join(repair.lostProtections, " and ") + ", because another tool has replaced its manifest"
				list = slices.Insert(list, 0, lifecycle.Advice{Problem: problem, Fix: fix})
			}
			obstacle := cmp.Or(repair.obstacle, "the agent has not restored them; see `drift` in its configuration, and its log")
			list = append(list, lifecycle.Advice{Problem: fmt.Sprintf("Pod %s was upgraded by another tool and lacks its settings from Git", upgrade.Manifest), Detail: obstacle})
		}
	}
	return state.NewWarnings(state.WarningUpgrade, slices.Compact(list)...)
}

// adviseOnRecording describes how to bring manual upgrades into Git. The text names each version once, so that it changes
// as rarely as possible while kubeadm proceeds.
func adviseOnRecording(upgrades []Upgrade) lifecycle.Advice {
	var etcd, kubernetes *controlplane.Component
	for _, upgrade := range upgrades {
		if !upgrade.isNewer() || upgrade.component.Name == controlplane.CloudControllerManager {
			return lifecycle.Advice{
				Problem: "the node differs from Git",
				Detail:  Describe(upgrades),
				Fix:     "push the same images, or run `perch sync --repair-drift` to undo the change",
			}
		}
		switch {
		case upgrade.component.Name == controlplane.Etcd:
			etcd = &upgrade.component
		case kubernetes == nil || kubernetes.Version().LessThan(upgrade.component.Version()):
			kubernetes = &upgrade.component
		}
	}
	var versions []string
	command := "perch upgrade --record"
	if kubernetes != nil {
		versions = append(versions, "Kubernetes v"+kubernetes.Release())
		command += " --to v" + kubernetes.Release()
	}
	if etcd != nil {
		versions = append(versions, "etcd "+etcd.Release())
		command += " --etcd " + etcd.Release()
	}
	for _, upgrade := range upgrades {
		if flag := " --image " + upgrade.component.Name + "=" + upgrade.component.Container.Image; upgrade.hasOtherSource() && !strings.Contains(command, flag) {
			command += flag
		}
	}
	return lifecycle.Advice{
		Problem: "the node is ahead of Git",
		Detail:  "another tool has installed " + strings.Join(versions, " and "),
		Fix:     "once all control-plane nodes are upgraded, run `" + command + "` in a clone, commit and push",
	}
}
