package simulator

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/sync/state"
)

// This file records what each node writes and reports, so that two versions of the agent can be compared with diff.
// It observes only the disk, the published status and the notifications, and it records neither times nor messages.

var simulateTrace = flag.String("simulate.trace", "", "write the trace of each seed to a file in this `directory`")

// nodeTrace is the trace of one node.
type nodeTrace struct {
	mutex sync.Mutex
	lines []string
	// notifications are kept apart from lines, because they are delivered concurrently with the agent's loop.
	notifications []string

	// These fields hold the last observation.
	manifests map[string]string
	volumes   map[string]string
	state     string
}

// traceWrite is called by the disk hook, which runs before a file is changed and again, with the file's directory,
// after it. Changes that are found before a write are not the agent's.
func (n *simNode) traceWrite(path string) {
	switch {
	case path == "manifests":
		n.traceManifests("")
	case strings.HasPrefix(path, "manifests/"):
		n.traceManifests("manual ")
	case strings.HasPrefix(path, "volumes"):
		n.traceVolumes("")
	case path == "state":
		n.traceState()
	}
}

// record calls observe with the node's trace locked, if the world is traced.
func (n *simNode) record(observe func(*nodeTrace)) {
	if !n.world.begin.isTraced || n.world.ctx.Err() != nil {
		return
	}
	n.trace.mutex.Lock()
	defer n.trace.mutex.Unlock()
	observe(&n.trace)
}

func (n *simNode) traceManifests(prefix string) {
	n.record(func(t *nodeTrace) {
		now := readVisible(n.folder(), readText)
		t.appendChanges(prefix+"manifest", t.manifests, now, describeManifest)
		t.manifests = now
	})
}

func (n *simNode) traceVolumes(prefix string) {
	n.record(func(t *nodeTrace) {
		now := map[string]string{}
		for name, files := range readVisible(n.volumes(), func(dir string) string { return fmt.Sprint(readVisible(dir, readText)) }) {
			if !strings.Contains(name, ".") { // The other entries are checksums, which have a random salt.
				now[name[:8]] = files
			}
		}
		t.appendChanges(prefix+"volume", t.volumes, now, shortHash)
		t.volumes = now
	})
}

func (n *simNode) traceState() {
	n.record(func(t *nodeTrace) {
		stored, err := state.Read(n.state())
		line := fmt.Sprintf("state %s", stored.Phase())
		if err != nil {
			line = "state unreadable"
		}
		if stored.Confirmed != nil {
			line += " confirmed=" + n.world.describeRevision(*stored.Confirmed)
		}
		if change := stored.InProgress; change != nil {
			line += " from=" + n.world.describeRevision(change.From) + " to=" + n.world.describeRevision(change.To)
		}
		for _, rejection := range stored.Rejected {
			line += " blocked=" + n.world.describeRevision(rejection.Origin)
		}
		for _, rejection := range stored.Deferred {
			line += " backoff=" + n.world.describeRevision(rejection.Origin)
		}
		if line != t.state {
			t.state = line
			t.lines = append(t.lines, line)
		}
	})
}

func (n *simNode) traceOutcome(last state.LastSync) {
	n.record(func(t *nodeTrace) {
		line := fmt.Sprintf("outcome %s", last.Outcome)
		if last.Wait != nil {
			line += fmt.Sprintf(" waits=%s", last.Wait.Check)
		}
		if last.Refusal != nil {
			line += fmt.Sprintf(" refused=%s", last.Refusal.Reason)
		}
		if len(t.lines) == 0 || t.lines[len(t.lines)-1] != line {
			t.lines = append(t.lines, line)
		}
	})
}

func (n *simNode) traceRehearsal(pod, version string) {
	n.record(func(t *nodeTrace) { t.lines = append(t.lines, fmt.Sprintf("rehearse %s version=%s", pod, version)) })
}

func (n *simNode) traceNotification(payload notify.Payload) {
	n.record(func(t *nodeTrace) {
		t.notifications = append(t.notifications, strings.TrimSpace(fmt.Sprintf("notification %s %s", payload.Kind, payload.Reason)))
	})
}

// appendChanges adds a line for each entry that differs between two observations of a directory.
func (t *nodeTrace) appendChanges(kind string, before, after map[string]string, describe func(content string) string) {
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if _, exists := after[name]; !exists {
			t.lines = append(t.lines, fmt.Sprintf("%s remove %s", kind, name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if previous, existed := before[name]; !existed || previous != after[name] {
			t.lines = append(t.lines, fmt.Sprintf("%s write %s %s", kind, name, describe(after[name])))
		}
	}
}

// readVisible returns the result of read for each entry of a directory that is neither hidden nor temporary. A missing directory is empty.
func readVisible(dir string, read func(path string) string) map[string]string {
	contents := map[string]string{}
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if isPermanentEntry(entry.Name()) {
			contents[entry.Name()] = read(filepath.Join(dir, entry.Name()))
		}
	}
	return contents
}

func readText(path string) string {
	data, _ := os.ReadFile(path)
	return string(data)
}

func shortHash(content string) string { return fmt.Sprintf("%.4x", sha256.Sum256([]byte(content))) }

// describeManifest omits the attempt number, so that one additional write does not change all later lines.
func describeManifest(content string) string {
	manifest, err := fakes.Parse("pod.yaml", []byte(content))
	if err != nil {
		return "invalid"
	}
	description := fmt.Sprintf("version=%s digest=%.8s", strings.ReplaceAll(versionOf(manifest), " ", "-"), manifest.Digest)
	if manifest.Stamp.UID != "" {
		description += " in-place"
	}
	return description
}

// describeRevision names a commit by its number, because its hash depends on the time of the push.
func (w *world) describeRevision(o state.Origin) string {
	commit := fmt.Sprintf("%.8s", o.Commit)
	if number, isKnown := w.commitNumbers.Load(o.Commit); isKnown {
		commit = fmt.Sprint("c", number)
	}
	return fmt.Sprintf("%.8s@%s", o.Digest, commit)
}

// formatTrace returns the traces of all nodes, one after the other.
func (w *world) formatTrace() string {
	var text strings.Builder
	for _, n := range w.nodes {
		n.record(func(t *nodeTrace) {
			for _, line := range slices.Concat(t.lines, t.notifications) {
				fmt.Fprintln(&text, n.name, line)
			}
		})
	}
	return text.String()
}

// saveTrace writes the trace of a seed if -simulate.trace is set.
func saveTrace(t *testing.T, seed uint64, run playResult) {
	if *simulateTrace == "" {
		return
	}
	text := run.trace
	if run.broken != "" {
		text += "BROKEN " + promise(run.broken) + "\n"
	}
	if err := os.MkdirAll(*simulateTrace, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(*simulateTrace, fmt.Sprintf("%06d.trace", seed)), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestTrace_RecordsWritesAndReports(t *testing.T) {
	begin := start{nodes: 1, content: content{"web": "1"}, isTraced: true}
	push := event{after: 5 * time.Minute, what: "push", a: slices.Index(pods, "web"), b: slices.Index(versions, "3:bad")}
	wait := event{after: 5 * time.Minute, what: "sync"}
	run := newLab(t).playFrom(t, begin, []event{push, wait, wait}, false)
	rest := run.trace
	for _, want := range []string{
		"n1 manifest write web.yaml version=1 ", "n1 state Confirmed confirmed=", "n1 outcome Confirmed\n",
		"n1 manifest write web.yaml version=3:bad ", "n1 manifest write web.yaml version=1 ", " blocked=", "n1 outcome RolledBack",
		"n1 outcome Refused refused=taken-back\n", "n1 notification RolledBack",
	} {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			t.Fatalf("%q is missing or out of order in:\n%s", want, run.trace)
		}
	}
}
