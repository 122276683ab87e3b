package agent_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// audited is a site whose etcd mounts a ConfigMap.
type audited struct {
	*site
	root  string
	inUse []string // by sandboxes
}

func newAudited(t *testing.T) *audited {
	t.Helper()
	s := &audited{site: newSite(t), root: filepath.Join(t.TempDir(), "perch", "volumes")}
	s.forget()
	return s
}

// forget is a new process, as far as volumes are concerned.
func (s *audited) forget() {
	s.node.volumesInUse = func() ([]string, error) { return s.inUse, nil }
	s.forRollout.Volumes = volumes.New(s.root)
	s.rebuild()
}

func (s *audited) push(policy string) {
	s.t.Helper()
	s.put("pods/kustomization.yaml", "namespace: kube-system\nresources: [etcd.yaml]\nconfigMapGenerator: [{name: audit, literals: [policy="+policy+"]}]\n")
	s.put("pods/etcd.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: etcd, namespace: kube-system}\nspec:\n"+
		"  containers: [{name: a, image: a, volumeMounts: [{name: v, mountPath: /v}]}]\n  volumes: [{name: v, configMap: {name: audit}}]\n")
	s.git(s.tree, "add", "-A")
	s.git(s.tree, "commit", "-q", "-m", policy)
	s.git(s.tree, "push", "-q", "origin", "HEAD:main")
}

// mounted is the folder that the manifest in place names.
func (s *audited) mounted() string {
	s.t.Helper()
	named := configmap.ReferencedDigests([]byte(s.file("etcd.yaml")))
	if len(named) != 1 {
		s.t.Fatalf("the manifest names %q", named)
	}
	return filepath.Join(s.root, named[0])
}

// policy is what etcd reads.
func (s *audited) policy() string {
	data, _ := os.ReadFile(filepath.Join(s.mounted(), "policy"))
	return string(data)
}

func TestFilesChangeAndReturnWithTheirPod(t *testing.T) {
	s := newAudited(t)
	s.push("good")
	s.sync(lifecycle.Confirmed)
	if got := s.policy(); got != "good" {
		t.Errorf("etcd reads %q", got)
	}
	good := s.mounted()
	s.judge = func(want health.DesiredState) error {
		if s.policy() == "bad" {
			return &health.UnhealthyError{Reason: "etcd does not start"}
		}
		return nil
	}
	s.push("bad")
	s.sync(lifecycle.RolledBack)
	if s.mounted() != good || s.policy() != "good" {
		t.Errorf("after the rollback etcd reads %q from %s", s.policy(), s.mounted())
	}
	s.push("better")
	s.sync(lifecycle.Confirmed)
	if got := s.policy(); got != "better" {
		t.Errorf("etcd reads %q", got)
	}
}

func TestNoPodIsChangedBeforeItsFilesAreOnTheDisk(t *testing.T) {
	s := newAudited(t)
	s.push("one")
	s.sync(lifecycle.Confirmed)
	before := s.file("etcd.yaml")
	s.push("two")
	durable.FaultHook = func(path string) error {
		if strings.HasPrefix(path, s.root) {
			return syscall.ENOSPC
		}
		return nil
	}
	defer func() { durable.FaultHook = nil }()
	if s.sync(lifecycle.Failed); s.file("etcd.yaml") != before {
		t.Error("the Pod was changed all the same")
	}
	durable.FaultHook = nil
	if s.sync(lifecycle.Confirmed); s.policy() != "two" {
		t.Errorf("once there is room etcd reads %q", s.policy())
	}
}

func TestFilesChangedByHandArePutRightWithoutARestart(t *testing.T) {
	s := newAudited(t)
	s.push("one")
	s.sync(lifecycle.Confirmed)
	manifest := s.file("etcd.yaml")
	edit := func() {
		if err := os.WriteFile(filepath.Join(s.mounted(), "policy"), []byte("mine"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	edit()
	if log := s.sync(lifecycle.Unchanged); !strings.Contains(log, `which Pod kube-system/etcd mounts: \"policy\" has different content`) || s.policy() != "one" {
		t.Errorf("etcd reads %q; the log has\n%s", s.policy(), log)
	}
	if log := s.sync(lifecycle.Unchanged); strings.Contains(log, "manually edited") {
		t.Errorf("it is said again:\n%s", log)
	}
	s.ReportDrift = true
	s.rebuild()
	edit()
	if s.sync(lifecycle.Unchanged); s.policy() != "mine" || len(s.Store.LastSync().Drift) != 1 {
		t.Errorf("where drift is reported etcd reads %q; the drift is %q", s.policy(), s.Store.LastSync().Drift)
	}
	if err := os.RemoveAll(s.mounted()); err != nil {
		t.Fatal(err)
	}
	if s.sync(lifecycle.Unchanged); s.policy() != "one" {
		t.Errorf("a folder that is gone stays so: etcd reads %q", s.policy())
	}
	if s.file("etcd.yaml") != manifest {
		t.Error("the Pod was restarted for it")
	}
}

func TestFilesThatAreGoneAtBootComeBackWithoutGit(t *testing.T) {
	s := newAudited(t)
	s.push("one")
	s.sync(lifecycle.Confirmed)
	if err := os.RemoveAll(s.root); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(s.bare, s.bare+".away"); err != nil {
		t.Fatal(err)
	}
	s.running(t, "@every 1h")
	s.soon("the files are there", func() bool { return s.policy() == "one" })
}

// Whoever has restored the manifests of a lost disk, and nothing else, needs no second poll.
func TestFilesComeBackWithTheirCommitWhereTheStateIsLost(t *testing.T) {
	s := newAudited(t)
	s.push("one")
	s.sync(lifecycle.Confirmed)
	if err := os.RemoveAll(s.root); err != nil {
		t.Fatal(err)
	}
	store, err := state.Open(filepath.Join(t.TempDir(), "state"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() }) //nolint:errcheck // the test is over
	s.forAgent.Store, s.forRollout.Store = store, store
	s.forget()
	if s.sync(lifecycle.Unchanged); s.policy() != "one" {
		t.Errorf("etcd reads %q", s.policy())
	}
}

// Whoever mends a degraded node by hand holds it, and needs its API server.
func TestFilesThatAreGoneComeBackAlsoWhereANodeIsLeftAlone(t *testing.T) {
	s := newAudited(t)
	s.push("one")
	s.sync(lifecycle.Confirmed)
	s.judge = unhealthy
	s.push("two")
	s.sync(lifecycle.Degraded)
	s.hold(func(h *state.Holds) { h.Node = &state.Hold{Reason: "by hand"} })
	if err := os.RemoveAll(s.root); err != nil {
		t.Fatal(err)
	}
	s.forget()
	if s.sync(lifecycle.Degraded); s.policy() != "one" {
		t.Errorf("etcd reads %q", s.policy())
	}
}

func TestAFolderIsRemovedOnceNobodyNamesIt(t *testing.T) {
	s := newAudited(t)
	s.push("first")
	s.sync(lifecycle.Confirmed)
	first := s.mounted()
	s.inUse = []string{filepath.Base(first)}
	there := func() bool {
		s.forget()
		s.sync(lifecycle.Unchanged)
		_, err := os.Stat(first)
		return err == nil
	}
	for i := range 13 { // more than are kept
		s.push(fmt.Sprint("next-", i))
		s.sync(lifecycle.Confirmed)
		if i == 0 {
			s.inUse = nil
			if !there() {
				t.Fatal("it is gone while a revision that is kept names it")
			}
			s.inUse = []string{filepath.Base(first)}
		}
	}
	if !there() {
		t.Error("it is gone while a sandbox may mount it")
	}
	s.inUse = nil
	if there() {
		t.Error("it stays although nobody names it")
	}
	if s.policy() != "next-12" {
		t.Errorf("etcd reads %q", s.policy())
	}
}
