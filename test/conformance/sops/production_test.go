//go:build e2e

package sops

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// TestDocs_ProductionCommit fills in the example of `perch init` as the checklist says. It has no cluster to wait for.
func TestDocs_ProductionCommit(t *testing.T) {
	r := newRig(t)
	clone := gittest.New(t)
	r.dir = clone.Dir
	shell := testutil.Isolated(t, r.dir, testutil.Path(filepath.Dir(r.program), filepath.Dir(agenttest.Perch())),
		"GIT_AUTHOR_NAME=Ada", "GIT_AUTHOR_EMAIL=ada@example.com", "GIT_COMMITTER_NAME=Ada", "GIT_COMMITTER_EMAIL=ada@example.com")
	manifests := filepath.Join(testutil.FindRoot(), "cmd/perch/internal/repo/scaffold/testdata/kubeadm/1.37/cp-1")
	shell.Run(agenttest.Perch(), "init", ".", "--from", "cp-1="+manifests).Want(0)
	clone.CommitAll("Adopt the control plane")
	origin := t.TempDir()
	clone.Git("init", "--bare", origin)
	clone.Git("remote", "add", "origin", origin)
	clone.Git("push", "-u", "origin", "HEAD")

	nodeKey, recoveryKey := r.identities["age.txt"][0], r.identities["other.txt"][0]
	rules := manual.Blocks(t, "docs/secrets.md", "Set up", "yaml")[0]
	clone.Write(".sops.yaml", strings.ReplaceAll(rules, "age1…, age1…", nodeKey.Recipient+", "+recoveryKey.Recipient))
	blocks := manual.Blocks(t, "docs/install.md", "In one commit", "sh")
	values := []string{"AKIAEXAMPLE", `a\b $c/+`, "https://hooks.example.com/services/T0/B0?token=1"}
	shell.Script("{\n" + blocks[0] + "} <<'END'\n" + strings.Join(values, "\n") + "\nEND").Want(0)

	fleetFile := string(r.read(filepath.Join(r.dir, "perch.yaml")))
	example := regexp.MustCompile(`(?m)^# agents:\n(# .*\n)+`).FindString(fleetFile)
	uncommented := regexp.MustCompile(`(?m)^# `).ReplaceAllString(example, "")
	clone.Edit("perch.yaml", example, strings.Replace(uncommented, "BUCKET", "backups", 1))
	commit, _, _ := strings.Cut(blocks[1], " &&\nperch fleet wait")
	shell.Script(commit).Want(1, "recipients[0]")
	clone.Edit("perch.yaml", "age1...", recoveryKey.Recipient)
	shell.Script(commit).Want(0)

	files := regexp.MustCompile(`secrets/[\w.-]+`).FindAllString(example, -1)
	if len(files) != len(values) {
		t.Fatalf("the example names the files %q", files)
	}
	for i, file := range files {
		pushed := clone.Git("show", "@{upstream}:"+file)
		got, err := sops.Decrypt(file, []byte(pushed), []sops.Identity{nodeKey})
		if err != nil || string(got) != values[i] || strings.Contains(pushed, values[i]) {
			t.Errorf("%s decrypts to %q with error %v, want %q in encrypted form", file, got, err, values[i])
		}
	}
}
