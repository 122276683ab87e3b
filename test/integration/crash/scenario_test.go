//go:build crash

package crash

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// scenario is a node and what Git says next.
type scenario struct {
	name    string
	inPlace []string               // Pods whose manifests are in place before perch, as name=image
	before  string                 // the commit that perch has brought the node to; empty: perch has never run
	hand    func(*testing.T, *rig) // what happens to the node then
	commit  string
	foreign bool // there is a Pod that no revision names
	bare    bool // the state folder does not exist yet

	rehearses bool // The agent rehearses the commit.
	isRefused bool // The commit fails that rehearsal.
}

var upgrade = scenario{name: "upgrade", before: "old", commit: "good", foreign: true}

var scenarios = []scenario{
	{name: "adopt", inPlace: []string{"etcd=etcd:2", "kube-apiserver=api:1"}, commit: "good", foreign: true},
	{name: "adopt, rolled back", inPlace: []string{"etcd=etcd:1", "kube-apiserver=api:1"}, commit: "bad", foreign: true},
	{name: "first apply", commit: "good", bare: true},
	upgrade,
	{name: "upgrade, rolled back", before: "old", commit: "bad", foreign: true},
	{name: "upgrade, damaged cache", before: "old", hand: damage, commit: "good", foreign: true},
	{name: "heal", before: "old", hand: meddle, commit: "old", foreign: true},
	{name: "rolled back by hand", before: "old", hand: rollBack, commit: "good", foreign: true},
	{name: "remove files", before: "old", hand: outlive, commit: "old", foreign: true},
	{name: "rehearsal passes", before: "old", commit: "checked", foreign: true, rehearses: true},
	{name: "rehearsal refuses", before: "old", commit: "misconfigured", foreign: true, rehearses: true, isRefused: true},
}

// outlive leaves the files of a Pod that no kept revision names any more.
func outlive(t *testing.T, r *rig) {
	t.Helper()
	const encoded = `{"files":[{"path":"a","mode":420,"data":"YQ=="},{"path":"b/c","mode":420,"data":"Yw=="}]}`
	digest := fmt.Sprintf("%x", sha256.Sum256([]byte(encoded)))
	put(t, filepath.Join(r.state(), "volumes", digest), encoded)
	folder := filepath.Join(r.volumes(), digest)
	put(t, filepath.Join(folder, "a"), "a")
	put(t, filepath.Join(folder, "b", "c"), "c")
}

// rollBack is an operator who does not like what came after.
func rollBack(t *testing.T, r *rig) {
	t.Helper()
	before, err := readMemory(r.state())
	if err != nil {
		t.Fatal(err)
	}
	r.repository.says("good")
	if output := r.sync(t); !hasOutcome(output, "Confirmed") {
		t.Fatal(output)
	}
	put(t, filepath.Join(r.state(), "holds.json"), `{"node": {"reason": "rolled back", "revision": "`+before.confirmed()+`"}}`)
}

// meddle is somebody who edits one manifest and deletes another.
func meddle(t *testing.T, r *rig) {
	t.Helper()
	put(t, filepath.Join(r.manifests(), "etcd.yaml"), manifest("etcd", "etcd:9"))
	if err := os.Remove(filepath.Join(r.manifests(), "kube-apiserver.yaml")); err != nil {
		t.Fatal(err)
	}
}

// damage is a disk that has lost a part of the cache: perch has to take the cache away and clone again.
func damage(t *testing.T, r *rig) {
	t.Helper()
	packs, err := filepath.Glob(filepath.Join(r.state(), "git", "objects", "pack", "*.pack"))
	if err != nil || len(packs) == 0 {
		t.Fatal(packs, err)
	}
	for _, pack := range packs {
		if err := os.Truncate(pack, 40); err != nil {
			t.Fatal(err)
		}
	}
}

// foreignFile is a manifest that no revision names.
const foreignFile = "theirs.yaml"

// prepare brings a rig's node to where the scenario begins.
func (s scenario) prepare(t *testing.T, r *rig) {
	t.Helper()
	r.clear(t)
	r.rehearses = s.rehearses
	if !s.bare {
		if err := os.Mkdir(r.state(), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if s.foreign {
		put(t, filepath.Join(r.manifests(), foreignFile), manifest("theirs", "theirs:1"))
	}
	for _, p := range s.inPlace {
		pod, image, _ := strings.Cut(p, "=")
		put(t, filepath.Join(r.manifests(), pod+".yaml"), "# written by hand\n"+manifest(pod, image))
	}
	if s.before != "" {
		r.repository.says(s.before)
		if output := r.sync(t); !hasOutcome(output, "Confirmed") {
			t.Fatalf("%s cannot be prepared: %s", s.name, output)
		}
	}
	if s.hand != nil {
		s.hand(t, r)
	}
	r.repository.says(s.commit)
	r.keep(t)
}
