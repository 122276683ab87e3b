package state

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
)

func TestEachThingThatIsFollowedIsRemembered(t *testing.T) {
	s, err := Open(filepath.Join(t.TempDir(), "state"))
	if err != nil {
		t.Fatal(err)
	}
	for i := range 2 * maxAcceptedRefs {
		for _, commit := range []string{"old", "new"} {
			if err := s.SaveAccepted(gitsrc.Accepted{Commit: fmt.Sprint(commit, i), Follows: fmt.Sprint("branch-", i)}); err != nil {
				t.Fatal(err)
			}
		}
	}
	for i, want := range map[int]string{2*maxAcceptedRefs - 1: fmt.Sprint("new", 2*maxAcceptedRefs-1), maxAcceptedRefs: fmt.Sprint("new", maxAcceptedRefs), maxAcceptedRefs - 1: ""} {
		if got, err := s.LoadAccepted(fmt.Sprint("branch-", i)); err != nil || got.Commit != want {
			t.Errorf("of branch-%d it has %+v, %v; want %q", i, got, err, want)
		}
	}
}

func TestWhereTheAcceptedCommitIsLostTheConfirmedOneCounts(t *testing.T) {
	s, err := Open(filepath.Join(t.TempDir(), "state"))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := s.LoadAccepted("main"); err != nil || got != (gitsrc.Accepted{}) {
		t.Errorf("a new node has accepted %+v, %v", got, err)
	}
	state := s.State()
	state.Confirmed = &Origin{Commit: "c"}
	if err := s.Save(state); err != nil {
		t.Fatal(err)
	}
	if got, err := s.LoadAccepted("main"); err != nil || got.Commit != "c" || got.Follows != "main" {
		t.Errorf("accepted is %+v, %v", got, err)
	}
}

// While a change is rolled back another goroutine asks Git for a better one. The race detector sees what both touch.
func TestWhatWasAcceptedCanBeReadWhileTheStateIsSaved(t *testing.T) {
	s, err := Open(filepath.Join(t.TempDir(), "state"))
	if err != nil {
		t.Fatal(err)
	}
	var reading sync.WaitGroup
	reading.Go(func() {
		for range 100 {
			if _, err := s.LoadAccepted("main"); err != nil {
				t.Error(err)
			}
		}
	})
	for i := range 100 {
		state := s.State()
		state.Confirmed = &Origin{Commit: fmt.Sprint("c", i)}
		if err := s.Save(state); err != nil {
			t.Error(err)
		}
	}
	reading.Wait()
}

func TestADamagedRecordOfTheAcceptedCommitOpensNoDoor(t *testing.T) {
	for _, content := range []string{"", "{", "{}", "null", `{"accepted": []}`, `{"accepted": 1}`} {
		s, err := Open(filepath.Join(t.TempDir(), "state"))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(s.dir, acceptedFile), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := s.LoadAccepted("main"); err == nil || !strings.Contains(err.Error(), "is corrupt") {
			t.Errorf("%q: %v", content, err)
		}
		if err := s.SaveAccepted(gitsrc.Accepted{Commit: "c", Follows: "main"}); err == nil {
			t.Errorf("%q was overwritten", content)
		}
	}
}

// The versions that were accepted bind whatever is followed: a blank more in the range must not open the door to a tag that was moved.
func TestAcceptedVersionsBindWhateverIsFollowed(t *testing.T) {
	s, err := Open(filepath.Join(t.TempDir(), "state"))
	if err != nil {
		t.Fatal(err)
	}
	saved := gitsrc.Accepted{Commit: "b", Follows: "semver 1", Tag: "refs/tags/v1.1.0", Versions: "refs/tags/v1.1.0=b refs/tags/v1.0.0=a"}
	if err := s.SaveAccepted(saved); err != nil {
		t.Fatal(err)
	}
	wantAccepted(t, s, "semver 1", saved)
	wantAccepted(t, s, "semver  1", gitsrc.Accepted{Versions: saved.Versions})
	if err := s.SaveAccepted(gitsrc.Accepted{Commit: "c", Follows: "main", Versions: saved.Versions}); err != nil {
		t.Fatal(err)
	}
	wantAccepted(t, s, "semver 1", saved)
}

func wantAccepted(t *testing.T, s *Store, follows string, want gitsrc.Accepted) {
	t.Helper()
	if got, err := s.LoadAccepted(follows); err != nil || got != want {
		t.Errorf("of %q it has\n%+v, %v; want\n%+v", follows, got, err, want)
	}
}

// A perch of before there were versions reads the file, writes it anew when it accepts a commit, and drops no version.
func TestAnOlderPerchKeepsTheAcceptedVersions(t *testing.T) {
	s, err := Open(filepath.Join(t.TempDir(), "state"))
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(s.dir, acceptedFile)
	before := `{"accepted": [{"commit": "b", "follows": "semver 1", "tag": "refs/tags/v1.1.0"}, {"commit": "c", "follows": "main"}, {"commit": "a", "follows": "semver 0", "tag": "refs/tags/v0.9.0"}]}`
	if err := os.WriteFile(path, []byte(before), 0o600); err != nil {
		t.Fatal(err)
	}
	const versions = "refs/tags/v1.1.0=b refs/tags/v0.9.0=a"
	wantAccepted(t, s, "semver 1", gitsrc.Accepted{Commit: "b", Follows: "semver 1", Tag: "refs/tags/v1.1.0", Versions: versions})
	if err := s.SaveAccepted(gitsrc.Accepted{Commit: "c", Follows: "semver 1", Tag: "refs/tags/v1.2.0", Versions: "refs/tags/v1.2.0=c " + versions}); err != nil {
		t.Fatal(err)
	}
	var older struct {
		Accepted []struct {
			Commit  string `json:"commit"`
			Follows string `json:"follows"`
			Tag     string `json:"tag,omitempty"`
		} `json:"accepted"`
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(data, &older); err != nil {
		t.Fatal(err)
	}
	older.Accepted[0].Commit, older.Accepted[0].Tag = "d", "refs/tags/v1.3.0" // which it has accepted
	if data, err = json.Marshal(older); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	wantAccepted(t, s, "semver 1", gitsrc.Accepted{Commit: "d", Follows: "semver 1", Tag: "refs/tags/v1.3.0", Versions: "refs/tags/v1.2.0=c " + versions})
}
