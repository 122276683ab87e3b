package state_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/state"
)

const wholeState = `{"apiVersion": "perch/v1alpha1", "kind": "State", "attempt": 7,
 "confirmed": {"digest": "0b5a184539093e4b", "commit": "c0ffee", "subject": "s", "author": "a <a@example.com>", "time": "2026-01-02T03:04:05Z"},
 "rejected": [{"digest": "x", "commit": "", "subject": "", "reason": "crashes", "rejectedAt": "2026-01-02T03:04:05.678+02:00"}],
 "deferred": [{"digest": "y", "reason": "disk", "rejectedAt": "2026-01-02T03:04:05Z", "tries": 2, "until": "2026-01-02T04:04:05Z"}],
 "inFlight": {"from": {"digest": "0b5a"}, "to": {"digest": "x"}, "started": "2026-01-02T03:04:05Z", "attempt": 6, "starts": 1,
  "adopted": ["etcd.yaml"], "left": ["z"], "back": {"reason": "r", "blame": true, "attempt": 6, "time": "2026-01-02T03:04:05Z"}}}`

// A state is refused, and its file then left as it is; or what may be done with it does not fail, and it is the same
// after it was saved.
func FuzzState(f *testing.F) {
	for _, text := range []string{wholeState, `{"apiVersion": "perch/v1alp`, ``, `{}`, `null`, `{"apiVersion": "perch/v2", "kind": "State"}`,
		`{"apiVersion": "perch/v1alpha1", "kind": "Fleet"}`, `{"apiVersion": "perch/v1alpha1", "kind": "State"}`,
		`{"apiVersion": "perch/v1alpha1", "kind": "State", "inFlight": {"stuck": "s"}, "attempt": -1}`,
		`{"apiVersion": "perch/v1alpha1", "kind": "State", "deferred": [{"digest": "y", "tries": -1}, {"digest": "z", "tries": 9223372036854775807}]}`,
		`{"APIVERSION": "perch/v1alpha1", "kind": "State", "rejected": [], "confirmed": {"time": "0001-01-01T00:00:00Z"}}`,
		`{"apiVersion": "perch/v1alpha1", "kind": "State", "confirmed": {"time": "9999-12-31T23:59:59-23:59", "digest": "` + "\xff" + `"}}`} {
		f.Add([]byte(text))
	}
	dir := f.TempDir()
	path := filepath.Join(dir, "state.json")
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		store, err := state.Open(dir)
		if err != nil {
			if kept, _ := os.ReadFile(path); !bytes.Equal(kept, data) {
				t.Errorf("the file was changed, and: %v", err)
			}
			return
		}
		defer store.Close() //nolint:errcheck // the lock is this test's alone
		stored := store.State()
		if err := store.Save(stored); err != nil {
			t.Fatalf("what was read cannot be saved: %v", err)
		}
		again, err := state.Read(dir)
		if err != nil || fmt.Sprintf("%+v", plainly(again)) != fmt.Sprintf("%+v", plainly(stored)) {
			t.Errorf("saved it is %+v, %v, and was %+v", plainly(again), err, plainly(stored))
		}
		use(t, store)
	})
}

// plainly gives a state as what it says, whichever way its times and empty lists are kept in memory.
func plainly(s state.State) any { return plain(reflect.ValueOf(s)) }

func plain(v reflect.Value) any {
	if at, ok := v.Interface().(time.Time); ok {
		return at.UTC().Format(time.RFC3339Nano)
	}
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return nil
		}
		return plain(v.Elem())
	case reflect.Slice:
		var all []any
		for i := range v.Len() {
			all = append(all, plain(v.Index(i)))
		}
		return all
	case reflect.Struct:
		all := map[string]any{}
		for i := range v.NumField() {
			all[v.Type().Field(i).Name] = plain(v.Field(i))
		}
		return all
	}
	return v.Interface()
}

// use does with a state what the agent does.
func use(t *testing.T, store *state.Store) {
	t.Helper()
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	stored := store.State()
	_ = stored.Phase()
	if stored.Confirmed != nil {
		_, _ = stored.Confirmed.Short(), stored.Confirmed.ShortCommit()
	}
	digests := []string{"another"}
	for _, r := range append(stored.Rejected, stored.Deferred...) {
		digests = append(digests, r.Digest)
	}
	for _, digest := range digests[:min(len(digests), 10)] {
		stored := store.State()
		stored.Defer(state.Rejection{Origin: state.Origin{Digest: digest}, RejectedAt: now})
		stored.Defer(state.Rejection{Origin: state.Origin{Digest: digest}, RejectedAt: now})
		if d := stored.Deferral(digest, now.Add(time.Minute)); d == nil || d.Until.Sub(now) > 6*time.Hour || d.Failures < 2 {
			t.Errorf("%q backs off, and its deferral is %+v", digest, d)
		}
		if err := store.Save(stored); err != nil {
			t.Error(err)
		}
		stored.Reject(state.Rejection{Origin: state.Origin{Digest: digest}, RejectedAt: now})
		if stored.Rejection(digest) == nil || stored.Deferral(digest, now.Add(time.Minute)) != nil {
			t.Errorf("%q was blocked, and is not", digest)
		}
		stored.Unblock(digest)
		if stored.Rejection(digest) != nil {
			t.Errorf("%q was forgiven, and is blocked", digest)
		}
	}
	if err := store.Prune(); err != nil {
		t.Error(err)
	}
}
