//go:build crash

package crash

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// These are the files before whose renaming an undo is killed.
const (
	beforeStop  = "manifests/.etcd.yaml.perch-restore"
	beforeSwap  = "etcd/data/member"
	beforeStart = "manifests/etcd.yaml"
)

// withoutMarks turns the journal into one of release 0.5.0.
func (s restoreSequence) withoutMarks() {
	s.edit("state/restore.json", "state/restore.json", `\s*"incomingClusterID": *\d+,`, "")
}

// interruptUndo restores three members, and kills their undo on this one.
func (s restoreSequence) interruptUndo(point string) {
	s.Helper()
	s.run("restore -members=3", true, "")
	s.killBefore("undo -members=3", point)
}

// wantServing checks that the control plane runs on the given objects, and that the agent may run.
func (s restoreSequence) wantServing(objects string) {
	s.Helper()
	s.wantObjects(objects)
	current, err := readRestoreState(s.rig)
	if err != nil || current.inPlace.FrozenRevision != 0 || !slices.Equal(current.manifests, []string{"etcd.yaml", "kube-apiserver.yaml"}) {
		s.Fatalf("the kubelet sees %q with the data %+v, %v; want a working control plane", current.manifests, current.inPlace, err)
	}
	if phase := current.journal.Phase; phase != "" && phase != "Finished" {
		s.Fatalf("the agent is suspended in the phase %s", phase)
	}
}

func TestUndo_LeavesAWorkingClusterAlone(t *testing.T) {
	sequences := map[string]func(restoreSequence){
		"the others have finished": func(s restoreSequence) {
			s.run("restore -members=3", true, "")
			s.run("undo -members=3 -peers=newer", false, "the other nodes have finished")
			s.wantServing("backup")
			s.run("rejoin -members=3 -peers=newer", true, "")
			s.run("undo -members=3", false, "nothing to undo on this node")
			s.wantServing("peers")
		},
		"the others have finished during an interruption": func(s restoreSequence) {
			s.interruptUndo(beforeStop)
			s.run("undo -members=3 -peers=newer", false, "the other nodes have finished")
			s.wantObjects("backup")
		},
		"the node is reset and joined while the undo waits": func(s restoreSequence) {
			s.run("restore -members=3", true, "")
			s.run("undo -members=3 -rejoin-at-probe", false, "its cluster is left alone")
			s.run("undo -members=3", false, "nothing to continue or undo")
			s.wantServing("peers")
		},
		"an unfinished restore does not start again": func(s restoreSequence) {
			s.killBefore("restore -members=3", beforeStop)
			s.run("rejoin -members=3 -peers=original", true, "")
			s.run("restore -members=3", false, "nothing to continue or undo")
			s.wantServing("peers")
		},
		"an unfinished restore of an earlier release does not start again": func(s restoreSequence) {
			s.killBefore("restore -members=3", beforeStop)
			s.withoutMarks()
			s.run("rejoin -members=3 -peers=restored", true, "")
			s.run("restore -members=3", false, "nothing to continue or undo")
			s.wantServing("peers")
		},
		"another restore can follow": func(s restoreSequence) {
			s.interruptUndo(beforeStart)
			s.run("rejoin -members=3 -peers=restored", true, "")
			s.run("restore -members=3", true, "")
			s.run("undo -members=3", true, "")
			s.wantServing("peers")
		},
	}
	// A cluster that was built anew has the ID of the original one.
	for _, cluster := range []string{"restored", "newer", "original"} {
		sequences["the node has joined the "+cluster+" cluster"] = func(s restoreSequence) {
			s.interruptUndo(beforeStart)
			s.run("rejoin -members=3 -peers="+cluster, true, "")
			s.run("undo -members=3", false, "nothing to continue or undo")
			s.wantServing("peers")
		}
	}
	for _, cluster := range []string{"restored", "newer"} {
		sequences["a node of an earlier release has joined the "+cluster+" cluster"] = func(s restoreSequence) {
			s.interruptUndo(beforeStart)
			s.withoutMarks()
			s.run("rejoin -members=3 -peers="+cluster, true, "")
			s.run("undo -members=3", false, "nothing to continue or undo")
			s.wantServing("peers")
		}
	}
	playSequences(t, "create -members=3", sequences)
}

func TestUndo_CanBeCanceled(t *testing.T) {
	const cancel = "cancel-undo -members=3 -peers=restored"
	sequences := map[string]func(restoreSequence){
		"it stops no member that still serves": func(s restoreSequence) {
			s.interruptUndo(beforeStop)
			if output := s.run(cancel, true, ""); strings.Contains(output, "Stopping the control plane") {
				s.Errorf("the control plane was stopped:\n%s", output)
			}
		},
		"the undo is of an earlier release": func(s restoreSequence) {
			s.interruptUndo(beforeStart)
			s.withoutMarks()
			s.run(cancel, true, "")
			s.wantServing("backup")
		},
		"an interrupted cancellation is undone and canceled again": func(s restoreSequence) {
			s.interruptUndo(beforeStart)
			// A manifest that has to be parked again stops the cancellation in its first phase.
			s.edit("manifests/.kube-apiserver.yaml.perch-restore", "manifests/kube-apiserver.yaml", "^", "")
			s.killBefore(cancel, "manifests/.kube-apiserver.yaml.perch-restore")
			s.killBefore("undo -members=3", beforeStart)
			s.wantObjects("original")
			s.run(cancel, true, "")
			s.wantServing("backup")
		},
		"it succeeds only once the member has a leader": func(s restoreSequence) {
			s.interruptUndo(beforeStart)
			s.run(cancel+" -leaderless", false, "the restore is unfinished")
			if current, err := readRestoreState(s.rig); err != nil || slices.Contains(current.manifests, "kube-apiserver.yaml") {
				s.Errorf("the kubelet sees %q, %v; want no API server", current.manifests, err)
			}
			s.run(cancel, true, "")
			s.wantServing("backup")
		},
		"there is no undo": func(s restoreSequence) {
			s.killBefore("restore -members=3", beforeStart)
			s.run(cancel, false, "there is no unfinished undo")
		},
		"no client has seen the restored data": func(s restoreSequence) {
			s.killBefore("restore -members=3", beforeStart)
			s.killBefore("undo -members=3", beforeStart)
			s.run(cancel, false, "can no longer be canceled")
		},
		"the restored data is gone": func(s restoreSequence) {
			s.interruptUndo(beforeStart)
			if err := os.RemoveAll(filepath.Join(s.rig.node(), "etcd/data", s.findDir("undone-*"))); err != nil {
				s.Fatal(err)
			}
			s.run(cancel, false, "no longer has its data of the restored cluster")
			s.run("undo -members=3", true, "")
		},
		"the others no longer serve": func(s restoreSequence) {
			s.interruptUndo(beforeStart)
			s.run("cancel-undo -members=3", false, "no member of the restored cluster answers")
			s.run("cancel-undo -members=3 -peers=original", false, "has already left the restored cluster")
			s.run("cancel-undo -members=3 -peers=newer", false, "the other nodes have finished")
			s.wantObjects("original")
		},
	}
	for name, point := range map[string]string{"before the stop": beforeStop, "during the swap": beforeSwap, "after the swap": beforeStart} {
		sequences[name] = func(s restoreSequence) {
			s.interruptUndo(point)
			s.run(cancel, true, "The undo is canceled")
			s.wantServing("backup")
			s.run(cancel, false, "there is no unfinished undo")
			s.run("undo -members=3", true, "")
			s.wantServing("original")
		}
	}
	playSequences(t, "create -members=3", sequences)
}

// findDir returns the name of the only entry of etcd's data directory that matches a pattern.
func (s restoreSequence) findDir(pattern string) string {
	s.Helper()
	paths, err := filepath.Glob(filepath.Join(s.rig.node(), "etcd/data", pattern))
	if err != nil || len(paths) != 1 {
		s.Fatalf("%s matches %q, %v; want one directory", pattern, paths, err)
	}
	return filepath.Base(paths[0])
}
