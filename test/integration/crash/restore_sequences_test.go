//go:build crash

package crash

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/integration/crash/tracer"
)

// restoreSequence runs commands of testdata/restorer on one node.
type restoreSequence struct {
	*testing.T
	rig      *rig
	restorer string
}

// run runs a command, and checks that it succeeds or fails with the given output. It returns the whole output.
func (s restoreSequence) run(command string, wantSuccess bool, want string) string {
	s.Helper()
	s.rig.args = append([]string{s.restorer, s.rig.dir}, strings.Fields(command)...)
	ended, err := s.rig.run(1, nil)
	if err != nil || (ended.status == 0) != wantSuccess || !strings.Contains(ended.output, want) {
		s.Fatalf("%s: %v, status %#x; want %q in:\n%s", command, err, ended.status, want, ended.output)
	}
	return ended.output
}

// killBefore runs a command until it is about to rename a file to the given name.
func (s restoreSequence) killBefore(command, target string) {
	s.Helper()
	s.rig.args = append([]string{s.restorer, s.rig.dir}, strings.Fields(command)...)
	ended, err := s.rig.run(1, &tracer.Observer{Enter: func(call tracer.Call) tracer.Action { return tracer.Action{Kill: s.rig.relative(call).To == target} }})
	if err != nil || !ended.killed() {
		s.Fatalf("%s was not killed: %v\n%s", command, err, ended.output)
	}
}

// wantObjects checks the data in etcd's place, and returns its revision.
func (s restoreSequence) wantObjects(want string) int64 {
	s.Helper()
	current, err := readRestoreState(s.rig)
	if err != nil || current.inPlace == nil || current.inPlace.Objects != want {
		s.Fatalf("etcd has %+v, %v; want the objects %q", current.inPlace, err, want)
	}
	return current.inPlace.Revision
}

// edit writes a file of the node with changed content, and possibly under another name.
func (s restoreSequence) edit(from, to, pattern, replacement string) {
	s.Helper()
	data, err := os.ReadFile(filepath.Join(s.rig.node(), from))
	if err == nil {
		err = os.WriteFile(filepath.Join(s.rig.node(), to), regexp.MustCompile(pattern).ReplaceAll(data, []byte(replacement)), 0o600)
	}
	if err != nil {
		s.Fatal(err)
	}
}

// asReleased removes the fields of the journal that commit dc98d2ca does not write.
func (s restoreSequence) asReleased() {
	s.withoutMarks()
	s.edit("state/restore.json", "state/restore.json", `\s*"served": *true,`, "")
}

var restoreSequences = map[string]func(restoreSequence){
	"a replaced file is restored instead of the first": func(s restoreSequence) {
		s.killBefore("restore", "manifests/etcd.yaml")
		s.run("snapshot -objects=right", true, "")
		s.run("restore", true, "The file has changed")
		s.wantObjects("right")
		s.run("undo", true, "")
		s.wantObjects("original")
	},
	"a file that is gone does not keep a restore from finishing": func(s restoreSequence) {
		s.killBefore("restore", "manifests/etcd.yaml")
		if err := os.Remove(filepath.Join(s.rig.dir, "snapshot.db")); err != nil {
			s.Fatal(err)
		}
		s.run("restore", true, "the file cannot be read again")
		s.wantObjects("backup")
	},
	"each undo returns to older data with a higher revision": func(s restoreSequence) {
		s.run("restore", true, "")
		s.run("snapshot -objects=second", true, "")
		s.run("restore", true, "")
		revision := s.wantObjects("second")
		for _, want := range []string{"backup", "original"} {
			s.run("undo", true, "")
			next := s.wantObjects(want)
			if next <= revision {
				s.Errorf("the revision went from %d to %d", revision, next)
			}
			revision = next
		}
		s.run("undo", false, "there is no restore to undo")
	},
	"an undo before any client keeps the revision": func(s restoreSequence) {
		before := s.wantObjects("original")
		s.killBefore("restore", "manifests/etcd.yaml")
		s.run("undo -kubelet-off", true, "")
		if after := s.wantObjects("original"); after != before {
			s.Errorf("the revision went from %d to %d", before, after)
		}
	},
	"an unfinished restore passes on what clients have seen": func(s restoreSequence) {
		s.killBefore("restore", "manifests/kube-apiserver.yaml")
		served := s.wantObjects("backup")
		s.run("snapshot -objects=second", true, "")
		s.killBefore("restore", "manifests/etcd.yaml")
		s.run("undo", true, "")
		if after := s.wantObjects("original"); after <= served {
			s.Errorf("the revision went from %d to %d", served, after)
		}
	},
	"a restore of an earlier release is finished and undone": func(s restoreSequence) {
		s.killBefore("restore", "manifests/kube-apiserver.yaml")
		s.asReleased()
		s.run("restore", true, "continues after the phase MovedIn")
		s.asReleased()
		served := s.wantObjects("backup")
		s.run("undo", true, "")
		if after := s.wantObjects("original"); after <= served {
			s.Errorf("the revision went from %d to %d", served, after)
		}
	},
	"a copy of etcd's manifest is refused at the start": func(s restoreSequence) {
		s.edit("manifests/etcd.yaml", "manifests/old.yaml", "{name: etcd,", "{name: etcd-old,")
		s.run("restore", false, "move the copy out of")
		s.wantObjects("original")
	},
	"a copy of etcd's manifest is refused after an interruption": func(s restoreSequence) {
		s.killBefore("restore", "manifests/.kube-apiserver.yaml.perch-restore")
		s.edit("manifests/.etcd.yaml.perch-restore", "manifests/etcd.yaml.bak", "^", "")
		s.run("restore", false, "move the copy out of")
		s.wantObjects("original")
	},
	"a missing key is refused although the drill is skipped": func(s restoreSequence) {
		s.run("snapshot -encrypted", true, "")
		s.run("restore", false, "this node's API server lacks that")
		s.wantObjects("original")
	},
}

func TestRestore_ReportsOnlyATrueSuccess(t *testing.T) {
	playSequences(t, "create", restoreSequences)
}

// playSequences runs each sequence on a new node.
func playSequences(t *testing.T, createCommand string, sequences map[string]func(restoreSequence)) {
	restorer, err := build(t.TempDir(), "restorer", "cmd/perch/internal")
	if err != nil {
		t.Fatal(err)
	}
	r := rigs(t)[0]
	for name, sequence := range sequences {
		t.Run(name, func(t *testing.T) {
			s := restoreSequence{T: t, rig: r, restorer: restorer}
			r.clear(t)
			s.run(createCommand, true, "")
			sequence(s)
		})
	}
}
