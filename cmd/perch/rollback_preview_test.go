package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/sync/control"
)

func TestRollback_NeedsACommitUnlessItUndoesTheLastPush(t *testing.T) {
	// Each push is a patch version of etcd, whose image is also the subject. Version 666 fails.
	subject := func(version string) string { return fmt.Sprintf(versionOfEtcd, version) }
	for name, c := range map[string]struct{ pushes, wantTarget, wantWarning string }{
		"the node runs the last push":  {"31 32", "31", ""},
		"the last push failed":         {"31 32 666", "31", subject("32") + `". So name`},
		"the failed push was reverted": {"31 32 666 32", "31", "would undo the earlier"},
		"a push was reverted":          {"31 32 31", "32", "would restore it"},
		"two pushes were reverted":     {"31 32 33 31", "33", "would restore it"},
		"a push followed a revert":     {"31 32 31 33", "31", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, true)
			for version := range strings.FieldsSeq(c.pushes) {
				s.push(subject(version))
				s.sync()
			}
			var preview control.RollbackPreview
			if err := json.Unmarshal([]byte(s.run("rollback", "--dry-run", "-o", "json")), &preview); err != nil {
				t.Fatal(err)
			}
			if preview.Target.Subject != subject(c.wantTarget) || strings.Join(preview.Pods, " ") != "kube-system/etcd" {
				t.Errorf("want etcd at %s, got:\n%s", c.wantTarget, preview)
			}
			if (preview.Warning == "") != (c.wantWarning == "") || !strings.Contains(preview.Warning, c.wantWarning) {
				t.Errorf("got the warning %q, want %q", preview.Warning, c.wantWarning)
			}
			if out := s.run("rollback", "--dry-run", preview.Target.Commit); strings.Contains(out, "Warning") || s.status().Held != nil {
				t.Errorf("the dry run for a named commit warns, or holds the node:\n%s", out)
			}

			args := []string{"rollback", "--wait=false", "-o", "json", "--config", s.config}
			if c.wantWarning != "" {
				code, _, stderr := runMain(args...)
				command := regexp.MustCompile("`perch\\s+rollback\\s+(\\w+)`").FindStringSubmatch(stderr)
				if code != cli.ExitRefused || s.status().Held != nil || command == nil || command[1] != preview.Target.ShortCommit() {
					t.Fatalf("want a refusal with the commit, and no hold; got exit code %d: %s", code, stderr)
				}
				args = append(args, command[1])
				preview.Warning = ""
			}
			code, stdout, stderr := runMain(args...)
			var result control.CommandResult
			if err := json.Unmarshal([]byte(stdout), &result); err != nil || code != cli.ExitOK {
				t.Fatalf("exit code %d, %v: %s", code, err, stderr)
			}
			if result.Target.Digest != preview.Target.Digest || stderr != preview.String() {
				t.Errorf("the rollback differs from its dry run:\n%s%s", stderr, stdout)
			}
			s.sync()
			if out := s.run("rollback", "--dry-run", "-o", "json"); strings.Contains(out, "warning") {
				t.Errorf("the repeated command warns: %s", out)
			}
			if out := s.run("rollback", "--wait=false"); !strings.Contains(out, "nothing was undone") {
				t.Errorf("the repeated command prints %q", out)
			}

			// Follow the way back.
			s.run("rollback", "--wait=false", preview.From.Short())
			s.sync()
			s.run("release")
			s.sync()
			if manifest := s.read("manifests/etcd.yaml"); !strings.Contains(manifest, preview.From.Subject) {
				t.Errorf("the node has not returned to %s:\n%s", preview.From.Subject, manifest)
			}
		})
	}
}

func TestRollback_ProceedsWithoutAPreview(t *testing.T) {
	s := newSite(t, true)
	s.push(fmt.Sprintf(versionOfEtcd, "31"))
	s.sync()
	// The running agent keeps its state directory, but the command no longer finds it.
	s.write("perch.yaml", strings.ReplaceAll(s.read("perch.yaml"), filepath.Join(s.dir, "state"), t.TempDir()))
	if code, _, stderr := runMain("rollback", "--dry-run", "--config", s.config); code != cli.ExitRefused {
		t.Errorf("the dry run exits with %d: %s", code, stderr)
	}
	if out := s.run("rollback", "--wait=false"); !strings.Contains(out, "will roll back") {
		t.Errorf("the rollback prints %q", out)
	}
}
