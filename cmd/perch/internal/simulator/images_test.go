package simulator

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/sync/state"
)

// This file has the events and the invariant of the kubelet's image garbage collection.

// imageEvents occur in every third sequence.
var imageEvents = []happening{
	{what: "collect unused images", odds: 3, on: func(_ *world, n *simNode, _ event) { n.kubelet.CollectImages() }},
	{what: "collect unused images while the registry is down", odds: 2, on: func(_ *world, n *simNode, e event) {
		n.kubelet.CollectImages()
		n.kubelet.DisableRegistry(time.Duration(1+e.a%25) * time.Minute)
	}},
	{what: "collect unused images every minute", odds: 3, on: func(w *world, n *simNode, e event) {
		for minutes := range 1 + e.a%20 {
			w.later(time.Duration(minutes)*time.Minute, n.kubelet.CollectImages)
		}
	}},
}

// checkImagesOfWrite is called after an agent has written a manifest. No write replaces a working Pod with one whose
// images are missing, and a change that can be rolled back starts no such Pod at all.
func (n *simNode) checkImagesOfWrite(p *process) {
	// A stand-in starts whenever it is needed.
	late := slices.DeleteFunc(n.kubelet.TakeLatePulls(), func(file string) bool { return file == standInFile })
	change := p.state().InProgress
	wasCollectedDuringWrite := time.Since(n.kubelet.LastCollectionTime()) < n.drags("manifests/")+time.Second
	if change == nil || len(late) == 0 || wasCollectedDuringWrite {
		return
	}
	isRollback := change.IsRollingBack() || p.failing() != nil
	isUpdate := !isRollback && change.From.Digest != change.To.Digest
	mayLackRollbackTarget := change.From.Commit == "" || change.StuckReason != ""
	hasCollected := !n.kubelet.LastCollectionTime().IsZero()
	if n.wasWorking || isUpdate && !(mayLackRollbackTarget && hasCollected) {
		n.world.fault("pulled: node %s wrote %s before its images were on the node", n.name, late[0])
	}
}

// Random sequences seldom collect images between two writes of one change, so these scenarios do it on purpose.
func TestAgent_SurvivesImageCollection(t *testing.T) {
	good := content{"web": "3", "kube-apiserver": "3", standInPod: "1"}
	bad := content{"web": "3:bad", "kube-apiserver": "3", standInPod: "1"}
	for _, test := range []struct {
		name string
		next content
		// lastWrite is the Pod after whose write the images are collected.
		lastWrite      string
		isRegistryDown bool
		crashes        bool
		wantInStory    string
		wantVersion    string
	}{
		{name: "change", next: good, lastWrite: "kube-apiserver", wantVersion: "3"},
		{name: "resumed change", next: good, lastWrite: "kube-apiserver", crashes: true, wantInStory: "resuming an interrupted change", wantVersion: "3"},
		{name: "change without a registry", next: good, lastWrite: "kube-apiserver", isRegistryDown: true, wantInStory: "cannot be pulled", wantVersion: "3"},
		{name: "rollback", next: bad, lastWrite: "web", wantInStory: "rolled back", wantVersion: "1"},
		{name: "rollback without a registry", next: bad, lastWrite: "web", isRegistryDown: true, wantInStory: "is incomplete", wantVersion: "1"},
		{name: "resumed rollback without a registry", next: bad, lastWrite: "web", isRegistryDown: true, crashes: true, wantInStory: "is incomplete", wantVersion: "1"},
	} {
		t.Run(test.name, func(t *testing.T) {
			l := newLab(t)
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, l, start{nodes: 1, hasStandIn: true, content: content{"web": "1", "kube-apiserver": "1", standInPod: "1"}}, true)
				defer w.end()
				n := w.nodes[0]
				runningVersion := func(pod string) string {
					manifest, _ := n.kubelet.RunningManifest(pod + ".yaml")
					if manifest.Pod == nil {
						return ""
					}
					return versionOf(manifest)
				}
				time.Sleep(5 * time.Minute)
				w.content = test.next
				w.push("the next version")
				n.ask()
				for deadline := time.Now().Add(10 * time.Minute); runningVersion(test.lastWrite) != test.next[test.lastWrite]; time.Sleep(time.Second + aside) {
					if time.Now().After(deadline) {
						t.Fatalf("the change did not reach %s\n%s", test.lastWrite, w.told())
					}
				}
				n.kubelet.CollectImages()
				if test.isRegistryDown {
					n.kubelet.DisableRegistry(20 * time.Minute)
				}
				if test.crashes {
					n.mutex.Lock()
					n.die()
					n.mutex.Unlock()
				}
				time.Sleep(2 * time.Hour)
				hasVersion := runningVersion("web") == test.wantVersion && runningVersion("kube-apiserver") == test.wantVersion
				if w.broken() != "" || !hasVersion || !strings.Contains(w.told(), test.wantInStory) {
					t.Errorf("want version %s, %q in the story and no fault; fault: %s\n%s", test.wantVersion, test.wantInStory, w.broken(), w.told())
				}
				stored, err := n.stores()
				if err != nil {
					t.Fatal(err)
				}
				store, err := state.OpenReadOnly(n.state())
				if err != nil {
					t.Fatal(err)
				}
				confirmed, err := store.Load(stored.Confirmed.Digest)
				missing, _ := n.kubelet.FindMissingImages(t.Context(), confirmed.Manifests)
				if warnings := store.LastSync().Warnings; err != nil || len(missing) > 0 || len(warnings) > 0 {
					t.Errorf("missing images = %v, warnings = %v, error = %v; want none", missing, warnings, err)
				}
			})
		})
	}
}

// The edited etcd is still starting when the repair begins, and becomes healthy while the node waits for its time slice.
func TestAgent_DriftRepairSparesAPodThatRecovers(t *testing.T) {
	l := newLab(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, l, start{nodes: 3, found: true, runs: "1", groups: oneGroup, content: content{"etcd": "1", "kube-apiserver": "1"}}, true)
		defer w.end()
		n := w.nodes[1]
		time.Sleep(5*time.Minute + 21*time.Second)
		n.edit("etcd", "2")
		time.Sleep(time.Second + aside)
		n.kubelet.CollectImages()
		n.kubelet.DisableRegistry(20 * time.Minute)
		time.Sleep(10 * time.Minute)
		manifest, err := n.kubelet.RunningManifest("etcd.yaml")
		if w.broken() != "" || err != nil || versionOf(manifest) != "2" {
			t.Fatalf("want the edited etcd to keep running; fault: %s, error: %v\n%s", w.broken(), err, w.told())
		}
		time.Sleep(time.Hour)
		if manifest, err := n.kubelet.RunningManifest("etcd.yaml"); w.broken() != "" || err != nil || versionOf(manifest) != "1" {
			t.Errorf("want the edit to be undone once the registry is back; fault: %s, error: %v\n%s", w.broken(), err, w.told())
		}
	})
}
