package simulator

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/fleetcmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetview"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// repairDeadline is how long a tool's manifest may stay in place.
const repairDeadline = 2 * time.Second

// toolVersion marks the manifests that the tool writes. They lack all settings from Git.
const toolVersion = "tool"

// toolReleases holds the image tags that the tool installs, and toolOrder the order in which it does so.
var (
	toolReleases = map[string]string{"etcd": "3.6.17-0", "kube-apiserver": "v1.38.0", controllerManager: "v1.38.0"}
	toolOrder    = []string{"etcd", "kube-apiserver", controllerManager}
)

// manualUpgrade is a fleet whose control plane a tool such as kubeadm upgrades. Its API servers have an audit policy.
type manualUpgrade struct {
	*world
	// confirmed is the content that the nodes ran before the upgrade.
	confirmed content
}

var manualUpgradeScenarios = map[string]func(*manualUpgrade){
	"two runs keep the settings, and the commit restarts nothing": func(u *manualUpgrade) {
		for range 2 {
			for _, n := range u.nodes {
				u.upgradeNode(n)
			}
		}
		command := "`perch upgrade --record --to v1.38.0 --etcd 3.6.17-0`"
		u.wantWarning(u.nodes[0], command)
		inspected, err := fleet.Inspect(u.ctx, u.fleet())
		warnings := fleetview.NewReport(inspected).UpgradeWarnings
		if err != nil || len(warnings) != 1 || !strings.HasPrefix(warnings[0], "n1, n2, n3: the node is ahead of Git") || !strings.Contains(warnings[0], command) {
			u.fault("status: the fleet has the warnings %q, %v", warnings, err)
		}
		before := u.readManifests()
		u.arrive(u.recordVersions())
		if !slices.Equal(before, u.readManifests()) {
			u.fault("restarts: the commit that records the versions has changed a manifest")
		}
	},
	"a slow poll delays no repair": func(u *manualUpgrade) {
		u.git.SetLatency(50 * time.Second)
		u.nodes[0].ask()
		time.Sleep(time.Second)
		u.upgradePod(u.nodes[0], "kube-apiserver")
		u.git.SetLatency(0)
	},
	"a change in progress delays no repair, and its rollback keeps it": func(u *manualUpgrade) {
		n := u.nodes[0]
		u.pushVersion("web", "4:slow")
		for stored := (state.State{}); stored.InProgress == nil; stored, _ = n.stores() {
			time.Sleep(time.Second)
		}
		time.Sleep(5 * time.Second)
		u.upgradePod(n, "kube-apiserver")
		time.Sleep(10 * time.Minute)
		u.wantRepaired(n, "kube-apiserver")
	},
	"a health check follows a repair at the confirmed version": func(u *manualUpgrade) {
		n := u.nodes[0]
		u.pushVersion("web", "4:slow")
		for stored := (state.State{}); stored.InProgress == nil; stored, _ = n.stores() {
			time.Sleep(time.Second)
		}
		time.Sleep(15 * time.Second)
		u.write(n, "kube-apiserver", toolVersion)
		time.Sleep(2 * time.Minute) // This is the deadline of the check that the repair has interrupted.
		if stored, _ := n.stores(); n.arrived(u.newest) != "" {
			u.fault("blamed: node %s has not confirmed a good commit, and is %s", n.name, stored.Phase())
		}
		u.arrive(u.newest)
	},
	"a controller manager that has worked keeps its repair": func(u *manualUpgrade) {
		n := u.nodes[0]
		u.upgradeNode(n)
		time.Sleep(time.Minute)
		n.boots(func() {})
		for range 5 * 60 {
			n.kubelet.Crash(controllerManager + ".yaml")
			time.Sleep(time.Second)
		}
		u.wantRepaired(n, controllerManager)
		time.Sleep(20 * time.Minute)
	},
	"a controller manager keeps a repair that the agent has not watched": func(u *manualUpgrade) {
		n := u.nodes[0]
		u.upgradePod(n, "kube-apiserver")
		u.install(n, controllerManager)
		time.Sleep(repairDeadline)
		n.stop()
		time.Sleep(time.Hour)
		n.start()
		for range 5 * 60 {
			n.kubelet.Crash(controllerManager + ".yaml")
			time.Sleep(time.Second)
		}
		u.wantRepaired(n, controllerManager)
		time.Sleep(20 * time.Minute)
	},
	"an agent that is killed during a repair finishes it": func(u *manualUpgrade) {
		for i, n := range u.nodes[:2] { // The first dies before it renames the manifest, and the second just after.
			for _, pod := range toolOrder {
				n.inject(func(f *faults) { f.crashIn = 1 + i })
				life := n.life.Load()
				u.install(n, pod)
				time.Sleep(restarts + repairDeadline)
				if n.life.Load() == life {
					u.fault("scenario: the agent of node %s was not killed", n.name)
				}
				u.wantRepaired(n, pod)
				time.Sleep(2 * time.Minute)
			}
		}
	},
	"an agent that misses the writes restarts nothing": func(u *manualUpgrade) {
		n := u.nodes[1]
		n.stop()
		time.Sleep(time.Second)
		u.installAll(n)
		n.start()
		time.Sleep(repairDeadline)
		u.wantNothingRepaired(n)
	},
	"a hold keeps the manifests of the tool": func(u *manualUpgrade) {
		n := u.nodes[2]
		n.operate(n.steer().Hold("", ""))
		u.installAll(n)
		u.wantToolManifest(n, "kube-apiserver")
		n.operate(n.steer().Release(""))
		time.Sleep(repairDeadline)
		u.wantNothingRepaired(n)
	},
	"a waiting commit is neither applied by a repair nor undoes it": func(u *manualUpgrade) {
		u.steer(fleetcmd.Pause, "")
		u.pushVersion(controllerManager, "8")
		time.Sleep(time.Minute)
		for _, n := range u.nodes {
			u.upgradeNode(n)
		}
		u.resume()
		time.Sleep(30 * time.Minute)
		for _, n := range u.nodes {
			u.wantRepaired(n, controllerManager)
			if last := u.lastSync(n); last.Wait == nil || last.Wait.Check != lifecycle.CheckVersion {
				u.fault("status: node %s waits for %+v, want the version", n.name, last.Wait)
			}
		}
	},
	"a crashing controller manager gets the manifest of the tool, even if a commit is waiting for it": func(u *manualUpgrade) {
		n := u.nodes[0]
		u.steer(fleetcmd.Pause, "")
		commit := u.recordVersions()
		u.upgradePod(n, "etcd")
		u.upgradePod(n, "kube-apiserver")
		u.install(n, controllerManager)
		for range 3 * 60 {
			if running, _ := n.kubelet.RunningManifest(controllerManager + ".yaml"); versionOf(running) != toolVersion {
				n.kubelet.Crash(controllerManager + ".yaml")
			}
			time.Sleep(time.Second)
		}
		u.wantToolManifest(n, controllerManager)
		u.wantWarning(n, "it crashed with them")
		if stored, _ := n.stores(); stored.Confirmed.Commit == commit {
			u.fault("confirmed: node %s has confirmed a commit whose Pod crashes", n.name)
		}
		n.boots(func() {})
		time.Sleep(time.Minute)
		u.install(n, controllerManager)
		time.Sleep(time.Minute)
		u.wantToolManifest(n, controllerManager)
		u.resume()
	},
	"the backup that the tool restores is accepted": func(u *manualUpgrade) {
		n := u.nodes[0]
		backup := u.readManifest(n, "kube-apiserver")
		u.upgradePod(n, "kube-apiserver")
		n.write(apiServerFile, string(backup.Data))
		n.touch()
		time.Sleep(5 * time.Minute)
		last := u.lastSync(n)
		if string(u.readManifest(n, "kube-apiserver").Data) != string(backup.Data) || len(last.Drift)+len(last.Warnings) > 0 {
			u.fault("restored: node %s has changed the backup, or reports %v and %v", n.name, last.Drift, last.Warnings)
		}
	},
}

func TestFleet_ManualUpgrades(t *testing.T) {
	l := newLab(t)
	for _, name := range slices.Sorted(maps.Keys(manualUpgradeScenarios)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				begin := start{nodes: 3, found: true, runs: "7", skipsRehearsals: [3]bool{true, true, true}}
				begin.content = content{"etcd": "7", "kube-apiserver": "7:audit", controllerManager: "7", "web": "7"}
				u := &manualUpgrade{world: newWorld(t, l, begin, true), confirmed: begin.content}
				defer u.end()
				u.arrive(u.newest)
				time.Sleep(2 * time.Minute)
				manualUpgradeScenarios[name](u)

				// Whatever has happened, the commit with the new versions brings every node back to Git.
				u.arrive(u.recordVersions())
				time.Sleep(time.Minute)
				for _, n := range u.nodes {
					if last := u.lastSync(n); len(last.Drift)+len(last.Warnings) > 0 {
						u.fault("status: node %s still reports %v and %v", n.name, last.Drift, last.Warnings)
					}
				}
				if broken := u.broken(); broken != "" {
					t.Errorf("%s\n%s", broken, u.told())
				}
			})
		})
	}
}

// install writes the tool's manifest of a Pod.
func (u *manualUpgrade) install(n *simNode, pod string) {
	u.write(n, pod, toolVersion+"@"+toolReleases[pod])
}

func (u *manualUpgrade) write(n *simNode, pod, version string) {
	u.say(n.name, "> the tool replaces %s", pod)
	n.toolWrites.Store(pod+".yaml", time.Now())
	n.write(pod+".yaml", manifestOf(pod, version))
	n.touch()
}

func (u *manualUpgrade) installAll(n *simNode) {
	for _, pod := range toolOrder {
		u.install(n, pod)
		time.Sleep(time.Minute)
	}
}

// upgradePod installs a Pod, and checks that it is repaired in time and gets a new UID, for which kubeadm waits.
func (u *manualUpgrade) upgradePod(n *simNode, pod string) {
	before := u.readManifest(n, pod)
	u.install(n, pod)
	time.Sleep(repairDeadline)
	u.wantRepaired(n, pod)
	if u.readManifest(n, pod).Stamp == before.Stamp {
		u.fault("repaired: Pod %s on node %s has its old UID again", pod, n.name)
	}
	time.Sleep(time.Minute)
}

func (u *manualUpgrade) upgradeNode(n *simNode) {
	for _, pod := range toolOrder {
		u.upgradePod(n, pod)
	}
}

func (u *manualUpgrade) pushVersion(pod, version string) {
	u.content = maps.Clone(u.content)
	u.content[pod] = version
	u.push("Change " + pod)
	u.tell(event{node: 1})
	u.nodes[0].ask()
}

// recordVersions pushes the tool's versions.
func (u *manualUpgrade) recordVersions() string {
	u.content = maps.Clone(u.content)
	for pod, release := range toolReleases {
		version, _, _ := strings.Cut(u.content[pod], "@")
		u.content[pod] = version + "@" + release
	}
	commit := u.push("Record the upgrade")
	for _, n := range u.nodes {
		n.ask()
		time.Sleep(apart)
	}
	return commit
}

func (u *manualUpgrade) readManifest(n *simNode, pod string) render.Manifest {
	data, err := os.ReadFile(filepath.Join(n.folder(), pod+".yaml"))
	if err != nil {
		u.t.Fatal(err)
	}
	manifest, err := fakes.Parse(pod+".yaml", data)
	if err != nil {
		u.t.Fatal(err)
	}
	return manifest
}

func (u *manualUpgrade) readManifests() (texts []string) {
	for _, n := range u.nodes {
		for _, pod := range toolOrder {
			texts = append(texts, string(u.readManifest(n, pod).Data))
		}
	}
	return texts
}

func (u *manualUpgrade) lastSync(n *simNode) state.LastSync {
	last, err := state.ReadLastSync(n.state())
	if err != nil || last == nil {
		u.t.Fatalf("node %s has no record of its last sync: %v", n.name, err)
	}
	return *last
}

func (u *manualUpgrade) wantManifest(n *simNode, pod, version string) {
	found := u.readManifest(n, pod)
	if image := found.Pod.Spec.Containers[0].Image; versionOf(found) != version || !strings.HasSuffix(image, ":"+toolReleases[pod]) {
		u.fault("repaired: node %s has version %s of %s with the image %s, want version %s with the tool's image", n.name, versionOf(found), pod, image, version)
	}
}

func (u *manualUpgrade) wantRepaired(n *simNode, pod string) {
	u.wantManifest(n, pod, u.confirmed[pod])
}

func (u *manualUpgrade) wantToolManifest(n *simNode, pod string) { u.wantManifest(n, pod, toolVersion) }

func (u *manualUpgrade) wantNothingRepaired(n *simNode) {
	time.Sleep(30 * time.Minute)
	for _, pod := range toolOrder {
		u.wantToolManifest(n, pod)
	}
	u.wantWarning(n, "Pod kube-system/etcd was upgraded by another tool and lacks its settings from Git")
	u.wantWarning(n, "the API server runs without audit logging, because another tool has replaced its manifest; "+
		"once all control-plane nodes are upgraded, run `perch upgrade --record --to v1.38.0 --etcd 3.6.17-0`")
}

func (u *manualUpgrade) wantWarning(n *simNode, text string) {
	warnings := u.lastSync(n).Warnings
	if !slices.ContainsFunc(warnings, func(w state.Warning) bool { return strings.Contains(w.Message, text) }) {
		u.fault("status: node %s has the warnings %v, want %q", n.name, warnings, text)
	}
}

// isUpgradeRepair reports whether a write belongs to the recorded repair of a tool's manifest, or undoes one. Such a write is
// part of no change, so the invariants of changes do not apply to it.
func (n *simNode) isUpgradeRepair(path string) bool {
	if path == "manifests" {
		return n.isRepairingUpgrade.Swap(false)
	}
	file, isManifest := strings.CutPrefix(path, "manifests/")
	if !isManifest || toolReleases[strings.TrimSuffix(file, ".yaml")] == "" {
		return false
	}
	repair, exists := state.ReadUpgradeRepairs(n.state())[file]
	data, _ := os.ReadFile(filepath.Join(n.folder(), file)) // A missing file is no repair.
	isUndo := repair.HasCrashed && strings.Contains(string(data), repair.Digest)
	n.isRepairingUpgrade.Store(exists && (isUndo || !repair.IsWritten && repair.Original == string(data)))
	if n.isRepairingUpgrade.Load() && !isUndo {
		n.checkRepairIsPrompt(file)
	}
	return n.isRepairingUpgrade.Load()
}
