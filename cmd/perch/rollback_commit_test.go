package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
)

func TestRollback_AcceptsEachCommitThatWasShownAsRunning(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	var shown []string
	sync := func() {
		s.sync()
		shown = append(shown, s.status().Confirmed.Commit)
	}
	s.repo.Commit("README.md", "Ask the platform team.\n")
	sync()
	s.push(fmt.Sprintf(versionOfEtcd, "666"))
	s.sync()
	s.repo.Revert()
	sync()
	unseen := s.repo.Commit("README.md", "The node never fetches this commit alone.\n")
	s.repo.Commit("README.md", "Ask the owners.\n")
	sync()
	s.push(fmt.Sprintf(versionOfEtcd, "8"))
	s.sync()
	s.start("", "heal")
	if len(slices.Compact(slices.Clone(shown))) != 3 {
		t.Fatalf("the node has shown %v", shown)
	}

	if code, _, stderr := runMain("rollback", "--dry-run", unseen, "--config", s.config); code != cli.ExitRefused {
		t.Errorf("a rollback to a commit that the node never ran exits with %d: %s", code, stderr)
	}
	for _, commit := range shown {
		if out := s.run("rollback", "--wait=false", commit[:12]); !strings.Contains(out, commit[:12]+" has the same Pods") {
			t.Errorf("the rollback to %s prints %q", commit, out)
		}
		s.sync()
		if manifest := s.read("manifests/etcd.yaml"); !strings.Contains(manifest, fmt.Sprintf(versionOfEtcd, "7")) {
			t.Fatalf("the node has not returned to %s:\n%s", commit, manifest)
		}
	}
}
