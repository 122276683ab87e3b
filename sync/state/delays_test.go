package state_test

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/sync/state"
)

// waitingFields holds the fields with which 0.11.0 keeps a commit waiting.
const waitingFields = `"rehearsal": {"digest": "next", "time": "2027-01-05T10:00:00Z",
	"backendRefusal": "refused", "authorizerFailure": "500"},
	"controlFailure": {"pod": "kube-system/etcd", "reason": "no sandbox", "time": "2027-01-05T10:00:00Z", "waitingDigest": "next"}`

func newWaitingDelays() state.Delays {
	at := time.Date(2027, 1, 5, 10, 0, 0, 0, time.UTC)
	return state.Delays{
		{Check: state.DelayAdmissionBackend, Digest: "next", Reason: "refused", Time: at, RetryAt: at},
		{Check: state.DelayAuthorizer, Digest: "next", Reason: "500", Time: at, RetryAt: at},
		{Check: state.DelayStartTest, Digest: "next", Pod: "kube-system/etcd", Reason: "no sandbox", Time: at, RetryAt: at},
	}
}

func openWithFields(t *testing.T, fields string) *state.Store {
	t.Helper()
	dir := t.TempDir()
	text := `{"apiVersion": "perch/v1alpha1", "kind": "State", ` + fields + "}"
	if err := os.WriteFile(filepath.Join(dir, "state.json"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return open(t, dir)
}

func readStateText(t *testing.T, store *state.Store) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(store.Dir(), "state.json"))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestDelays_OpenFromTheFieldsOfTheLastRelease(t *testing.T) {
	if got := openWithFields(t, waitingFields).State().Delays; !reflect.DeepEqual(got, newWaitingDelays()) {
		t.Errorf("delays = %+v, want %+v", got, newWaitingDelays())
	}
	for _, fields := range []string{`"rehearsal": {"digest": "next"}`, `"attempt": 1`} {
		if got := openWithFields(t, fields).State().Delays; len(got) > 0 {
			t.Errorf("with %s, delays = %+v, want none", fields, got)
		}
	}
}

func TestDelays_KeepACommitWaitingAfterADowngrade(t *testing.T) {
	store := open(t, t.TempDir())
	stored := store.State()
	stored.Delays = newWaitingDelays()
	stored.Delays[0].RetryAt = stored.Delays[0].Time.Add(time.Minute)
	stored.Rehearsal = &state.Rehearsal{Digest: "next", Time: stored.Delays[0].Time}
	var got, want map[string]any
	err := errors.Join(store.Save(stored), json.Unmarshal([]byte(readStateText(t, store)), &got),
		json.Unmarshal([]byte("{"+waitingFields+"}"), &want))
	if err != nil {
		t.Fatal(err)
	}
	for field := range want {
		if !reflect.DeepEqual(got[field], want[field]) {
			t.Errorf("%s = %v, want %v", field, got[field], want[field])
		}
	}
	if reread, err := state.Read(store.Dir()); err != nil || !reflect.DeepEqual(reread.Delays, stored.Delays) {
		t.Errorf("Read() = %+v, %v; want the delays %+v", reread.Delays, err, stored.Delays)
	}

	t.Run("the rehearsal of another revision gets no copy", func(t *testing.T) {
		stored.Rehearsal = &state.Rehearsal{Digest: "other"}
		if err := store.Save(stored); err != nil || strings.Contains(readStateText(t, store), "backendRefusal") {
			t.Errorf("Save() = %v, and the state is %s", err, readStateText(t, store))
		}
	})
}

func TestStore_ClearsDelays(t *testing.T) {
	for check, isKept := range map[state.DelayCheck]bool{
		state.DelayAdmissionBackend: false, state.DelayAuthorizer: false, state.DelayStartTest: true,
		state.DelayRehearsal: false,
	} {
		store := openWithFields(t, `"rehearsal": {"digest": "next"}`)
		if err := errors.Join(store.SaveDelay(check, state.NewDelay(check, "it is down", time.Hour)), store.ClearDelays()); err != nil {
			t.Fatal(err)
		}
		stored, err := state.Read(store.Dir())
		delay := stored.Delays.Find(check)
		if err != nil || delay.IsPending() || (delay != nil) != isKept || (stored.Rehearsal != nil) != isKept {
			t.Errorf("after a delay of %s, Read() = %+v, %v", check, stored, err)
		}
	}
}

func TestStore_KeepsTheRehearsalAfterADelayOfTheFleet(t *testing.T) {
	store := openWithFields(t, `"rehearsal": {"digest": "next"}`)
	for _, check := range []state.DelayCheck{state.DelayFleet, state.DelayStartTest} { // The second one causes a write.
		if err := store.SaveDelay(check, state.NewDelay(check, "it is down", time.Minute)); err != nil {
			t.Fatal(err)
		}
	}
	if err := store.ClearDelays(); err != nil || store.State().Rehearsal == nil {
		t.Errorf("ClearDelays() = %v, and the state is %+v", err, store.State())
	}
}

func TestStore_NeverWritesTheDelayOfTheFleet(t *testing.T) {
	store := openWithFields(t, `"attempt": 1`)
	before := readStateText(t, store)
	err := store.SaveDelay(state.DelayFleet, state.NewDelay(state.DelayFleet, "cp-2 has blocked it", time.Minute))
	if err != nil || readStateText(t, store) != before {
		t.Errorf("SaveDelay() = %v, and the state is %s", err, readStateText(t, store))
	}
	if err := store.Save(store.State()); err != nil || strings.Contains(readStateText(t, store), "cp-2") {
		t.Errorf("Save() = %v, and the state is %s", err, readStateText(t, store))
	}
	if store.State().Delays.Find(state.DelayFleet) == nil {
		t.Error("the process has lost the delay")
	}
}

func TestDelay_IsPendingOnlyAroundItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for age, want := range map[time.Duration]bool{0: true, 59 * time.Second: true, time.Minute: false, -time.Hour: false} {
			delay := state.Delay{Time: time.Now().Add(-age), RetryAt: time.Now().Add(time.Minute - age)}
			if got := delay.IsPending(); got != want {
				t.Errorf("at the age of %s, IsPending() = %t, want %t", age, got, want)
			}
		}
		if state.Delays(nil).Find(state.DelayStartTest).IsPending() {
			t.Error("a missing delay is pending")
		}
	})
}
