package simulator

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/state"
)

// byHand is what somebody has done by hand in staticPodPath. The node's mutex guards it.
type byHand struct {
	found  map[string]string    // the versions of Pods that somebody else has put there, while they are no perch's
	copies map[string]time.Time // of which Pods' manifests somebody has left one, and when
	edits  int
	ended  time.Time // when the member of etcd was last replaced by him, or by a node that has lost its rollout slot
	mine   []string  // files of Pods there that perch has nothing to do with
	unsure []string  // the Pods of which nobody can tell whether they are perch's own

	spoiled map[string]bool // by digest, the folders of ConfigMaps that he has changed
}

// edit is what somebody does to a manifest by hand: it has another version then, or is gone.
func (n *simNode) edit(pod, version string) {
	if _, err := os.Stat(filepath.Join(n.folder(), pod+".yaml")); version != "" && (err != nil || n.isHis(pod)) {
		return
	}
	stored, err := n.stores()
	claimed := err == nil && n.claims(stored.InProgress, pod)
	if !claimed && n.hasFound(pod) && n.mayBeClaiming(pod) {
		return
	}
	n.mutex.Lock()
	_, found := n.found[pod]
	if found && version == "" && (pod != "web" || claimed) { // nobody but its owner could bring it back, or perch in the midst of a change
		n.mutex.Unlock()
		return
	}
	if found && !claimed { // an edit during the change that takes a Pod over is undone, whatever comes of the change
		n.found[pod] = version
	}
	if version == "" {
		n.mine = slices.DeleteFunc(n.mine, func(file string) bool { return file == pod+".yaml" })
	}
	if pod == "etcd" {
		n.ended = time.Now()
	}
	n.mutex.Unlock()
	if version == "" {
		os.Remove(filepath.Join(n.folder(), pod+".yaml")) //nolint:errcheck // it may not be there
		n.lessened.Store(time.Now().Unix())
	} else {
		n.noteEdit(pod)
		n.write(pod+".yaml", manifestOf(pod, version))
	}
	n.touch()
	n.edits++
	if !found && version != "" && n.edits == 1 && len(n.world.nodes) == 1 { // who does so again and again waits longer each time
		so := n.world.happened.Load()
		time.AfterFunc(2*time.Minute+aside, func() {
			if n.world.happened.Load() == so {
				n.mended(pod, version)
			}
		})
	}
}

// claims reports whether a change takes a Pod over, or replaces one that did.
func (n *simNode) claims(change *state.Transaction, pod string) bool {
	return change != nil && (n.world.names(change.To.Commit).on(n.name)[pod] != "" || len(change.ReplacedDigests) > 0 && slices.Contains(change.Adopted, pod+".yaml"))
}

// mayBeClaiming reports whether the agent is in the middle of a write, and its target names a Pod. It may be recording the change that takes that Pod over:
// whether an edit comes before that change or during it, nobody can tell.
func (n *simNode) mayBeClaiming(pod string) bool {
	if !n.writing.Load() {
		return false
	}
	last, err := state.ReadLastSync(n.state())
	return err == nil && last != nil && last.Desired != nil && n.world.names(last.Desired.Commit).on(n.name)[pod] != ""
}

// spoil leaves half of a manifest, as an editor does that dies. What is not perch's nobody else would mend.
func (n *simNode) spoil(pod string) {
	n.mutex.Lock()
	_, found := n.found[pod]
	n.mutex.Unlock()
	if _, err := os.Stat(filepath.Join(n.folder(), pod+".yaml")); err != nil || found {
		return
	}
	n.write(pod+".yaml", fakes.TruncatedManifest)
	n.lessened.Store(time.Now().Unix())
	n.touch()
}

// copy leaves a copy of a manifest beside it, as many do before they edit it: the kubelet may take that one.
func (n *simNode) copy(pod string) {
	data, err := os.ReadFile(filepath.Join(n.folder(), pod+".yaml"))
	if err != nil || n.isHis(pod) {
		return
	}
	n.write(pod+".yaml"+fakes.BackupSuffix, string(data))
	n.mutex.Lock()
	n.copies[pod] = time.Now()
	n.mutex.Unlock()
	n.touch()
}

// tidy removes all copies, and what is in the way.
func (n *simNode) tidy() {
	stored, err := state.Read(n.state())
	for _, pod := range pods {
		file := filepath.Join(n.folder(), pod+".yaml")
		if text, _ := os.ReadFile(file); string(text) != fakes.TruncatedManifest || err != nil {
			continue
		}
		if stored.Confirmed == nil || n.world.names(stored.Confirmed.Commit).on(n.name)[pod] == "" { // it was broken before it came to be perch's for good
			os.Remove(file) //nolint:errcheck // perch is found out where it has done so
		}
	}
	n.mutex.Lock()
	if at := slices.Index(n.mine, "dns.yaml"); at >= 0 {
		os.Remove(filepath.Join(n.folder(), "dns.yaml")) //nolint:errcheck // perch is found out where it has done so
		n.mine = slices.Delete(n.mine, at, at+1)
	}
	for pod := range n.copies {
		os.Remove(filepath.Join(n.folder(), pod+".yaml"+fakes.BackupSuffix)) //nolint:errcheck // perch is found out where it has done so
	}
	clear(n.copies)
	n.lessened.Store(time.Now().Unix())
	n.mutex.Unlock()
	n.touch()
}

// add has the node run a Pod that is none of perch's business, perhaps in a file that a commit may want later.
func (n *simNode) add(inTheWay bool) {
	file, name := "mine.yaml", "mine"
	if inTheWay {
		file, name = "dns.yaml", "his"
	}
	stored, err := n.stores()
	if _, there := os.Stat(filepath.Join(n.folder(), file)); there == nil || err != nil || inTheWay && (stored.Confirmed == nil || n.world.names(stored.Confirmed.Commit)["dns"] != "") {
		return // a file of the confirmed revision is perch's whatever is in it, and so is one of a change that has nothing to return to
	}
	n.write(file, strings.ReplaceAll(manifestOf("web", "1"), "web", name))
	n.mutex.Lock()
	n.mine = append(n.mine, file)
	n.mutex.Unlock()
	n.touch()
}

// isHis reports whether the file of a Pod has another one, which somebody has put there: neither an edit nor a copy makes it that Pod.
func (n *simNode) isHis(pod string) bool {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	return slices.Contains(n.mine, pod+".yaml")
}

func (n *simNode) hasFound(pod string) bool {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	_, is := n.found[pod]
	return is
}

// strangers sees that what somebody else has put there is as he has left it.
func (n *simNode) strangers() {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	files := []string{}
	for pod, version := range n.found {
		if version != "" {
			files = append(files, pod+".yaml")
		}
	}
	for pod := range n.copies {
		files = append(files, pod+".yaml"+fakes.BackupSuffix)
	}
	for _, file := range files {
		if _, err := os.Stat(filepath.Join(n.folder(), file)); err != nil {
			n.world.fault("found: node %s has removed %s, which is not perch's", n.name, file)
		}
	}
	for _, file := range n.mine {
		if text, err := os.ReadFile(filepath.Join(n.folder(), file)); err != nil || strings.Contains(string(text), "perch/digest") {
			n.world.fault("found: node %s has taken %s, which is somebody's own Pod: %v", n.name, file, err)
		}
	}
}

// noteEdit records whether the agent may take the edit of a Pod, or of its files, for a repair.
func (n *simNode) noteEdit(pod string) {
	if n.kubelet.CheckHealth(pod+".yaml") != nil || time.Since(n.kubelet.BrokenUntil()) < time.Minute {
		n.mayKeepEdit.Store(true)
	}
}

// undoKeptEdits follows the advice in the warning about such a repair, and reports whether there was one. Any other edit that
// stays is still a fault.
func (n *simNode) undoKeptEdits() bool {
	last, _ := state.ReadLastSync(n.state()) // The final check reports the error.
	n.mutex.Lock()
	p := n.process
	n.mutex.Unlock()
	isAboutEdit := func(w state.Warning) bool { return w.Kind == state.WarningEdit }
	if !n.mayKeepEdit.Load() || p == nil || last == nil || !slices.ContainsFunc(last.Warnings, isAboutEdit) {
		return false
	}
	n.world.say(n.name, "> sync --repair-drift")
	p.agent.Requests.ForceDriftRepair()
	n.ask()
	return true
}

// hasRejectedBadEdit reports whether a node has finished rolling back a revision that contains a bad edit. The agent cannot
// tell such an edit from a repair while the Pod fails anyway, and a kept edit is part of the revision that the node ran before.
func (n *simNode) hasRejectedBadEdit(digest string) bool {
	stored, err := n.stores()
	if err != nil || !n.mayKeepEdit.Load() || stored.InProgress != nil || stored.Rejection(digest) == nil {
		return false
	}
	store, err := state.OpenReadOnly(n.state())
	if err != nil {
		return false
	}
	revision, err := store.Load(digest)
	return err == nil && slices.ContainsFunc(revision.Manifests, func(m render.Manifest) bool {
		version := versionOf(m)
		return strings.HasPrefix(version, "hand") && strings.HasSuffix(version, ":bad")
	})
}
