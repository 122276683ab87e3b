package state_test

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/state"
)

func open(t *testing.T, dir string) *state.Store {
	t.Helper()
	store, err := state.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() }) //nolint:errcheck // some tests close it before
	return store
}

func revision(t *testing.T, images ...string) state.Revision {
	t.Helper()
	var r state.Revision
	for i, image := range images {
		name := fmt.Sprintf("pod-%d", i)
		data := fmt.Sprintf("# comment\napiVersion: v1\nkind: Pod\nmetadata: {name: %s, namespace: kube-system}\nspec: {containers: [{name: a, image: %s}]}\n", name, image)
		manifest, err := render.Parse(name+".yaml", []byte(data))
		if err != nil {
			t.Fatal(err)
		}
		r.Manifests = append(r.Manifests, manifest)
	}
	r.Origin = state.Origin{Digest: r.Manifests.Digest(), Commit: "c0ffee", Subject: "a subject", Time: time.Unix(1, 0).UTC()}
	return r
}

func TestTheStateSurvivesANewProcess(t *testing.T) {
	dir := t.TempDir()
	store := open(t, dir)
	stored := store.State()
	stored.Attempt = 7
	stored.InProgress = &state.Transaction{To: state.Origin{Digest: "d"}, Rollback: &state.Rollback{Reason: "r", Blamed: true}}
	stored.Reject(state.Rejection{Origin: state.Origin{Digest: "x"}, Reason: "crashes"})
	if err := store.Save(stored); err != nil {
		t.Fatal(err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	again := open(t, dir).State()
	if again.Attempt != 7 || !again.InProgress.IsRollingBack() || again.Rejection("x").Reason != "crashes" || again.Rejection("y") != nil {
		t.Errorf("%+v", again)
	}
}

// A disk may take the name of a new state and then fail: an agent that went by the old one would release its slot in the middle of a change.
func TestAfterASaveThatFailedTheNextAgentGoesByTheSame(t *testing.T) {
	for name, refused := range map[string]int{"once": 1, "for good": 1000} {
		t.Run(name, func(t *testing.T) {
			defer func() { durable.FaultHook = nil }()
			dir := t.TempDir()
			store := open(t, dir)
			if err := store.Save(state.State{Confirmed: &state.Origin{Digest: "old"}}); err != nil {
				t.Fatal(err)
			}
			left, renamed := refused, false
			durable.FaultHook = func(path string) error {
				renamed = renamed || path == dir
				if !renamed || left == 0 {
					return nil
				}
				left--
				return errors.New("input/output error")
			}
			next := store.State()
			next.InProgress = &state.Transaction{To: state.Origin{Digest: "new"}}
			if err := store.Save(next); err == nil {
				t.Fatal("the disk has refused it")
			}
			now, err := state.Read(dir)
			if err != nil || (now.InProgress == nil) != (store.State().InProgress == nil) {
				t.Errorf("the disk says %+v, and the agent goes by %+v, %v", now, store.State(), err)
			}
			if refused == 1 && now.InProgress != nil {
				t.Error("the old state is not put back")
			}
		})
	}
}

func TestOneAgentANode(t *testing.T) {
	dir := t.TempDir()
	store := open(t, dir)
	if _, err := state.Open(dir); !errors.Is(err, state.ErrLocked) {
		t.Errorf("a second one: %v", err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	open(t, dir)
}

func TestAStateThatCannotBeReadIsNotForgotten(t *testing.T) {
	for name, content := range map[string]string{
		"truncated":        `{"apiVersion": "perch/v1alp`,
		"empty":            ``,
		"a newer version":  `{"apiVersion": "perch/v2", "kind": "State"}`,
		"of another thing": `{"apiVersion": "perch/v1alpha1", "kind": "Fleet"}`,
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "state.json")
			if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := state.Open(dir)
			if err == nil || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), "move the file away") {
				t.Errorf("%v", err)
			}
			if kept, _ := os.ReadFile(path); string(kept) != content {
				t.Error("the file was changed")
			}
		})
	}
}

func TestAStagedRevisionIsReadBackByteForByte(t *testing.T) {
	store := open(t, t.TempDir())
	for _, r := range []state.Revision{revision(t, "a:1", "b:1"), revision(t)} {
		if err := store.Stage(r); err != nil {
			t.Fatal(err)
		}
		got, err := store.Load(r.Digest)
		if err != nil {
			t.Fatal(err)
		}
		if got.Origin != r.Origin || len(got.Manifests) != len(r.Manifests) {
			t.Errorf("%+v", got)
		}
		for i := range got.Manifests {
			if string(got.Manifests[i].Data) != string(r.Manifests[i].Data) {
				t.Errorf("%s differs", got.Manifests[i].File)
			}
		}
	}
}

func TestARevisionThatTheDiskDamagedIsNoticedAndStagedAgain(t *testing.T) {
	for name, damage := range map[string]func(dir string) error{
		"a changed manifest": func(dir string) error {
			return os.WriteFile(filepath.Join(dir, "pod-0.yaml"), []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: pod-0, namespace: kube-system}\n"), 0o600)
		},
		"a truncated manifest": func(dir string) error { return os.Truncate(filepath.Join(dir, "pod-0.yaml"), 20) },
		"a missing manifest":   func(dir string) error { return os.Remove(filepath.Join(dir, "pod-0.yaml")) },
		"a truncated meta":     func(dir string) error { return os.Truncate(filepath.Join(dir, "meta.json"), 20) },
		"a missing meta":       func(dir string) error { return os.Remove(filepath.Join(dir, "meta.json")) },
		"a path in meta": func(dir string) error {
			return os.WriteFile(filepath.Join(dir, "meta.json"), []byte(`{"files":["../../state.json"]}`), 0o600)
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			store, r := open(t, dir), revision(t, "a:1")
			if err := store.Stage(r); err != nil {
				t.Fatal(err)
			}
			if err := damage(filepath.Join(dir, "revisions", r.Digest)); err != nil {
				t.Fatal(err)
			}
			if _, err := store.Load(r.Digest); err == nil {
				t.Fatal("loaded a damaged revision")
			}
			if err := store.Stage(r); err != nil {
				t.Fatal(err)
			}
			if _, err := store.Load(r.Digest); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestTenRevisionsStayAndThoseInUseBesides(t *testing.T) {
	dir := t.TempDir()
	store := open(t, dir)
	first := revision(t, "image:0")
	for i := range 15 {
		r := revision(t, fmt.Sprintf("image:%d", i))
		if err := store.Stage(r); err != nil {
			t.Fatal(err)
		}
		old := time.Now().Add(time.Duration(i-100) * time.Hour)
		if err := os.Chtimes(filepath.Join(dir, "revisions", r.Digest), old, old); err != nil {
			t.Fatal(err)
		}
	}
	if err := store.Save(state.State{Confirmed: &first.Origin}); err != nil {
		t.Fatal(err)
	}
	if err := store.Prune(); err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(filepath.Join(dir, "revisions"))
	if err != nil || len(entries) != 11 {
		t.Errorf("%d revisions, %v", len(entries), err)
	}
	for _, image := range []string{"image:0", "image:14", "image:5"} {
		if _, err := store.Load(revision(t, image).Digest); err != nil {
			t.Errorf("%s: %v", image, err)
		}
	}
	if _, err := store.Load(revision(t, "image:4").Digest); err == nil {
		t.Error("image:4, the newest of those to go, is still there")
	}
}

func TestAHalfStagedRevisionIsSweptAtTheNextStart(t *testing.T) {
	dir := t.TempDir()
	store := open(t, dir)
	half := filepath.Join(dir, "revisions", ".staging-abc")
	if err := os.MkdirAll(half, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	open(t, dir)
	if _, err := os.Stat(half); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%v", err)
	}
}

// A broken disk is mounted read-only, mostly in the middle of a write. The agent goes on, and so does the next one.
func TestWhatAReadOnlyDiskKeepsLetsTheNextAgentStart(t *testing.T) {
	dir := t.TempDir()
	open(t, dir).Close() //nolint:errcheck // it is empty
	if err := os.WriteFile(filepath.Join(dir, ".state.json123456"), []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	defer func() { durable.FaultHook = nil }()
	durable.FaultHook = func(path string) error {
		if strings.HasPrefix(path, dir+"/") {
			return syscall.EROFS
		}
		return nil
	}
	open(t, dir)
}

func TestRejectionsAreBoundedAndNewestLast(t *testing.T) {
	var stored state.State
	for i := range 500 {
		stored.Reject(state.Rejection{Origin: state.Origin{Digest: fmt.Sprint(i % 300)}})
	}
	if n := len(stored.Rejected); n != 200 || stored.Rejected[n-1].Digest != "199" {
		t.Errorf("%d, last %s", n, stored.Rejected[n-1].Digest)
	}
}

func TestACountOfTriesThatIsNoneStopsNobody(t *testing.T) {
	now := time.Unix(1000, 0)
	for _, tries := range []int{-1, math.MinInt, math.MaxInt} {
		stored := state.State{Deferred: []state.Rejection{{Origin: state.Origin{Digest: "x"}, Failures: tries}}}
		for range 2 {
			stored.Defer(state.Rejection{Origin: state.Origin{Digest: "x"}, RejectedAt: now})
		}
		if d := stored.Deferral("x", now); d == nil || d.Failures < 2 || d.Until.Sub(now) > 6*time.Hour {
			t.Errorf("%d tries: %+v", tries, d)
		}
	}
}

func TestTheLastSyncIsAdvisory(t *testing.T) {
	dir := t.TempDir()
	store := open(t, dir)
	if last, err := state.ReadLastSync(dir); last != nil || err != nil {
		t.Errorf("%v, %v before the first", last, err)
	}
	want := state.LastSync{Time: time.Unix(5, 0).UTC(), Outcome: "Failed", Error: "no route"}
	if err := store.SaveLastSync(want); err != nil {
		t.Fatal(err)
	}
	if last, err := state.ReadLastSync(dir); err != nil || !reflect.DeepEqual(*last, want) {
		t.Errorf("%v, %v", last, err)
	}
	if err := os.Truncate(filepath.Join(dir, "last-sync.json"), 5); err != nil {
		t.Fatal(err)
	}
	if last, err := state.ReadLastSync(dir); last != nil || err != nil {
		t.Errorf("%v, %v of a torn record", last, err)
	}
}
