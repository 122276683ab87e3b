package state_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/perch-gitops/perch/sync/state"
)

// What an operator asks for outlives the agent that he asks.
func TestARetryThatIsAskedForIsNotedUntilItIsDone(t *testing.T) {
	dir := t.TempDir()
	for range 2 { // two agents, one after the other
		for _, digests := range [][]string{{"b"}, {"b", "a"}, {"b"}} {
			if err := state.RequestRetry(dir, digests); err != nil {
				t.Fatal(err)
			}
		}
		store, err := state.Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // until it is done
			if got := store.Retries(); !slices.Equal(got, []string{"a", "b"}) {
				t.Errorf("%v", got)
			}
		}
		for _, c := range []struct{ done, left []string }{{[]string{"b", "c"}, []string{"a"}}, {[]string{"a"}, nil}, {nil, nil}} {
			if err := store.RemoveRetries(c.done); err != nil || !slices.Equal(store.Retries(), c.left) {
				t.Errorf("%v, %v, want %v", store.Retries(), err, c.left)
			}
		}
		if err := store.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestARetryThatTheDiskHasDamagedIsNone(t *testing.T) {
	dir := t.TempDir()
	store, err := state.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // the test is over
	path := filepath.Join(dir, "retries.json")
	for _, content := range []string{"", "{", `{"a": 1}`, `["a", 1]`} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := store.Retries(); len(got) > 0 {
			t.Errorf("%q: %v", content, got)
		}
	}
	if err := state.RequestRetry(dir, []string{"a"}); err != nil {
		t.Fatal(err)
	}
	if got := store.Retries(); !slices.Equal(got, []string{"a"}) {
		t.Errorf("%v", got)
	}
}
