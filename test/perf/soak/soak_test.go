//go:build soak

// Package soak polls a Git server as often as an agent does in weeks, and wants the process and its disk to be as they were.
//
// A leak that a unit test cannot see is one of a few bytes a poll. The polls follow each other at once, so time itself is
// not tested: what only a wait brings about, such as a connection that the server has closed meanwhile, is not here.
package soak

import (
	"flag"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/test/framework/gitrig"
)

var (
	polls    = flag.Int("polls", 100_000, "poll so often over HTTP; at 30 seconds a poll the default is five weeks")
	sshPolls = flag.Int("ssh-polls", 10_000, "poll so often over SSH")
	commits  = flag.Int("commits", 1_000, "make so many commits meanwhile, evenly spread")
)

const (
	manifests     = 200 // files of 1 to 4 KB
	commitsBefore = 500
	looks         = 10 // tenths of the polls, of which the first is what the others are measured by
	samples       = 7  // of what the process holds, in each tenth
)

func TestPollsAndCommitsLeaveNothingBehind(t *testing.T) {
	program := gitrig.BuildFetcher(t, t.TempDir())
	t.Run("http", func(t *testing.T) {
		h := newHistory(t)
		url, _ := h.Serve("127.0.0.1")
		soak(t, h, program, url, nil, *polls, *commits)
	})
	t.Run("ssh", func(t *testing.T) {
		h := newHistory(t)
		url, _, environment := gitrig.ServeSSH(t, h.Repo)
		soak(t, h, program, url, environment, *sshPolls, max(1, *commits/10))
	})
}

func newHistory(t *testing.T) *gitrig.History {
	t.Helper()
	h := gitrig.NewHistory(t, manifests, nil)
	h.Commit(commitsBefore)
	h.Pack()
	return h
}

// soak polls in one process, with the commits in between. Each tenth of the polls is compared with the first one by the
// most that the process held in it: the cache grows by a pack a commit until it is cloned afresh, and a look that always
// came at the same point of that would see only half of it.
func soak(t *testing.T, h *gitrig.History, program, url string, environment []string, polls, commits int) {
	if polls < 10*looks {
		t.Fatalf("%d polls are too few to tell a leak from noise", polls)
	}
	cache := filepath.Join(t.TempDir(), "git")
	w := &work{h: h, f: gitrig.StartFetcher(t, program, url, cache, environment), polls: polls, commits: commits}
	var first state
	for tenth := range looks {
		var most state
		for sample := range samples {
			w.until((tenth*samples + sample + 1) * polls / (looks * samples))
			most = most.or(stateOf(t, w.f, cache, w.made))
		}
		if tenth == 0 {
			first = most
		}
		fmt.Printf("%s: %d polls, %d commits: at most %s\n", t.Name(), w.done, w.made, most)
		most.compare(t, first)
		most.compareDisk(t, h.WithEnv(environment...), url)
	}
	if w.made != commits {
		t.Errorf("%d commits were made, want %d", w.made, commits)
	}
	w.f.Fetch(1, h.Head())
	isWhole(t, h.Repo, cache)
}

// work is what has to be done, and how far it is.
type work struct {
	h              *gitrig.History
	f              *gitrig.Fetcher
	polls, commits int // in all
	done, made     int // of them
}

// until polls until there have been so many polls, and commits whenever it is its turn. Each poll after a commit has to
// find it.
func (w *work) until(polls int) {
	for w.done < polls {
		next, turn := polls, w.polls*(w.made+1)/(w.commits+1)
		if w.made < w.commits {
			next = min(next, turn)
		}
		if next > w.done {
			w.f.Fetch(next-w.done, w.h.Head())
			w.done = next
		}
		if w.made < w.commits && w.done == turn {
			w.h.Commit(1)
			w.made++
		}
	}
}
