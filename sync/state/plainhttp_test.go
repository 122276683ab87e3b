package state

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
)

func TestListFollowedPlainHTTP_KnowsWhatTheNodeFollows(t *testing.T) {
	urls := []string{"http://git.test/fleet", "http://mirror.test/fleet"}
	accepted := gitsrc.Accepted{Commit: "c", Follows: "main"}
	for name, test := range map[string]struct {
		prepare func(*Store) error
		want    []string
	}{
		"a new node follows nothing":                 {prepare: func(*Store) error { return nil }},
		"nor does one whose source is authenticated": {prepare: func(s *Store) error { return s.SaveAccepted(accepted) }},
		"a URL counts once it is recorded": {
			prepare: func(s *Store) error { return s.SaveAccepted(accepted, urls[0], "http://old.test/fleet") },
			want:    urls[:1],
		},
		"every URL counts after release 0.11.0 has accepted a commit": {
			prepare: func(s *Store) error {
				return os.WriteFile(filepath.Join(s.Dir(), acceptedFile), []byte(`{"accepted": [{"commit": "c", "follows": "main"}]}`), 0o600)
			},
			want: urls,
		},
		"a confirmed commit substitutes for a missing file": {
			prepare: func(s *Store) error {
				state := s.State()
				state.Confirmed = &Origin{Commit: "c"}
				return s.Save(state)
			},
			want: urls,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := Open(filepath.Join(t.TempDir(), "state"))
			if err != nil {
				t.Fatal(err)
			}
			if err := test.prepare(s); err != nil {
				t.Fatal(err)
			}
			if got, err := ListFollowedPlainHTTP(s.Dir(), urls); err != nil || !slices.Equal(got, test.want) {
				t.Errorf("ListFollowedPlainHTTP() = %q, %v; want %q", got, err, test.want)
			}
		})
	}
}

func TestListFollowedPlainHTTP_AllowsNothingIfTheRecordIsCorrupt(t *testing.T) {
	s, err := Open(filepath.Join(t.TempDir(), "state"))
	if err != nil {
		t.Fatal(err)
	}
	state := s.State()
	state.Confirmed = &Origin{Commit: "c"}
	if err := s.Save(state); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(s.Dir(), acceptedFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := ListFollowedPlainHTTP(s.Dir(), []string{"http://git.test/fleet"}); err == nil || len(got) > 0 {
		t.Errorf("ListFollowedPlainHTTP() = %q, %v; want only an error", got, err)
	}
}
