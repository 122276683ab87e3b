//go:build bench

package bench

import (
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/gitrig"
)

const (
	longHistory   = 5_000 // commits
	manyManifests = 500   // files, of 1 to 4 KB, ten in a folder
)

// BenchmarkSourceFetch takes what it costs to get a repository of 5,000 commits and 500 files for the first time, and then
// one commit more, over HTTP. perch is the whole agent: in the first fetch it also starts, renders one Pod and syncs it to
// disk. Of git it is the fetch into a bare repository, without a work tree.
func BenchmarkSourceFetch(b *testing.B) {
	o := newOrigin(b, manyManifests)
	o.Commit(longHistory - 1)
	o.Pack()
	o.overHTTP(b)
	say(b, "the server's repository: %s", o.Git("count-objects", "-v", "-H"))
	fetcher := gitrig.BuildFetcher(b, b.TempDir())
	b.Run("first", func(b *testing.B) { firstFetch(b, o, fetcher) })
	b.Run("one-commit", func(b *testing.B) { oneCommit(b, o, fetcher) })
	b.Run("folder", func(b *testing.B) { fromFolder(b, o, fetcher) })
}

// fromFolder takes the first fetch from a repository of the same machine, where git itself starts a server.
func fromFolder(b *testing.B, o *origin, program string) {
	c := compare(b, func() {},
		side{alone, func() turn {
			return o.over(1, func() time.Duration {
				f := gitrig.StartFetcher(b, program, o.Dir, filepath.Join(b.TempDir(), "git"), environment)
				f.Fetch(1, o.Head())
				return processorTime(b, f.PID)
			})
		}},
		side{line, func() turn {
			return o.watched(b, "git", "-C", bare(b), "fetch", "-q", o.Dir, "+refs/heads/main:refs/remotes/origin/main")
		}},
	)
	sayFetch(c)
	c.goal("processor time of a first fetch from a folder over that of git fetch", c.ratio(cpuMS, alone, line), 5)
}

func firstFetch(b *testing.B, o *origin, program string) {
	idle := newIdle(b, program)
	c := compare(b, func() {},
		side{ours, func() (t turn) {
			var a *agent
			t = o.over(1, func() time.Duration {
				a = start(b, o.url, sourceNode)
				return processorTime(b, a.pid)
			})
			defer a.end()
			return t.peak(footprintOf(b, a.pid).peak, idle.agent)
		}},
		side{alone, func() (t turn) {
			var f *gitrig.Fetcher
			t = o.over(1, func() time.Duration {
				f = gitrig.StartFetcher(b, program, o.url, filepath.Join(b.TempDir(), "git"), environment)
				f.Fetch(1, o.Head())
				return processorTime(b, f.PID)
			})
			return t.peak(footprintOf(b, f.PID).peak, idle.fetcher)
		}},
		side{line, func() turn {
			dir := bare(b)
			return o.watched(b, "git", "-C", dir, "fetch", "-q", o.url, "+refs/heads/main:refs/remotes/origin/main")
		}},
		side{loop, func() turn { return o.watched(b, "sh", "loop.sh", bare(b), o.url, "main", "1") }},
	)
	sayFetch(c)
	say(b, "peak of a process that has not fetched anything, in MiB: perch %.1f, perch that runs the same Pod from one commit %.1f, gitsrc alone %.1f",
		idle.agent, idle.running, idle.fetcher)
	c.goal("peak memory of gitsrc alone over the sum of git's processes", c.ratio(peakMiB, alone, line), 1)
	c.goal("peak memory of perch over the sum of git's processes", c.ratio(peakMiB, ours, line), 1)
	c.goal("growth of perch over the agent that has not fetched, over the sum of git's processes", c.turns[ours][growthMiB].median()/c.turns[line][peakMiB].median(), 1)
}

// oneCommit leaves all sides one commit behind in each round. What it changes is not rendered on this node.
func oneCommit(b *testing.B, o *origin, program string) {
	agent := start(b, o.url, sourceNode)
	fetcher := gitrig.StartFetcher(b, program, o.url, filepath.Join(b.TempDir(), "git"), environment)
	fetcher.Fetch(1, o.Head())
	forGit, forLoop := bare(b), bare(b)
	fetch := []string{"git", "-C", forGit, "fetch", "-q", o.url, "+refs/heads/main:refs/remotes/origin/main"}
	look := []string{"sh", "loop.sh", forLoop, o.url, "main", "1"}
	run(b, command(fetch[0], fetch[1:]...))
	run(b, command(look[0], look[1:]...))
	c := compare(b, func() { o.Commit(1) },
		side{ours, func() turn {
			forgetPeak(b, agent.pid)
			t := o.over(1, func() time.Duration {
				return spent(b, agent.pid, func() { agent.ask(); agent.await("Unchanged") })
			})
			agent.isAt(o.Head())
			return t.peak(footprintOf(b, agent.pid).peak, 0)
		}},
		side{alone, func() turn {
			forgetPeak(b, fetcher.PID)
			t := o.over(1, func() time.Duration {
				return spent(b, fetcher.PID, func() { fetcher.Fetch(1, o.Head()) })
			})
			return t.peak(footprintOf(b, fetcher.PID).peak, 0)
		}},
		side{line, func() turn { return o.watched(b, fetch[0], fetch[1:]...) }},
		side{loop, func() turn { return o.watched(b, look[0], look[1:]...) }},
	)
	sayFetch(c)
	c.goal("processor time of a commit over that of git fetch", c.ratio(cpuMS, ours, line), 1)
}

func sayFetch(c compared) {
	c.b.ReportMetric(0, "ns/op")
	for _, unit := range []string{wireBytes, wireConnections, cpuMS, wallMS, peakMiB, growthMiB, largestMiB} {
		c.say(unit)
	}
}

// peak adds the memory of a process that is still there. Growth is over what it holds without a repository.
func (t turn) peak(most, idle float64) turn {
	t[peakMiB] = most
	if idle > 0 {
		t[growthMiB] = most - idle
	}
	return t
}

// watched measures a command and all that it starts.
func (o *origin) watched(b *testing.B, name string, args ...string) turn {
	b.Helper()
	var m treeMemory
	t := o.over(1, func() time.Duration {
		c := command(name, args...)
		m = runWatched(b, c)
		return used(c)
	})
	t[peakMiB], t[largestMiB] = m.together, m.largest
	return t
}

func bare(b *testing.B) string {
	b.Helper()
	dir := filepath.Join(b.TempDir(), "bare.git")
	git(b, b.TempDir(), "init", "-q", "--bare", dir)
	return dir
}

// idle is the peak of processes that did all but fetch much, in MiB.
type idle struct{ agent, running, fetcher float64 }

func newIdle(b *testing.B, program string) (i idle) {
	nowhere := "http://127.0.0.1:1/fleet.git" // nobody listens there
	a := launch(b, nowhere, sourceNode, "Failed")
	defer a.end()
	i.agent = footprintOf(b, a.pid).peak
	f := gitrig.StartFetcher(b, program, nowhere, filepath.Join(b.TempDir(), "git"), environment)
	f.Collect()
	i.fetcher = footprintOf(b, f.PID).peak

	small := newOrigin(b, 10)
	small.overHTTP(b)
	r := start(b, small.url, sourceNode)
	defer r.end()
	i.running = footprintOf(b, r.pid).peak
	return i
}

// end ends an agent before the benchmark does.
func (a *agent) end() { _ = syscall.Kill(a.pid, syscall.SIGKILL) }

// isAt fails if the last poll of Git did not find this commit.
func (a *agent) isAt(commit string) {
	a.b.Helper()
	if got := a.record().Commit; got != commit {
		a.b.Fatalf("the agent is at %s, want %s", got, commit)
	}
}
