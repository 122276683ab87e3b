//go:build bench

package bench

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/gitrig"
)

// A measurement is so many polls: one is too short for it. Over SSH each takes much longer, of git and of the server.
const (
	pollsOverHTTP = 20
	pollsOverSSH  = 5
)

// BenchmarkSourcePoll takes the bytes, the processor time and the time of a poll that finds nothing new. Processor time is
// that of the client alone, user and system: of the running agent, or of git with all that it starts.
func BenchmarkSourcePoll(b *testing.B) {
	for _, way := range []struct {
		name  string
		serve func(*origin, *testing.B)
		polls int
	}{{"http", (*origin).overHTTP, pollsOverHTTP}, {"ssh", (*origin).overSSH, pollsOverSSH}} {
		for _, refs := range []int{1, 20_000} {
			b.Run(fmt.Sprintf("%s/%d-refs", way.name, refs), func(b *testing.B) {
				o := newOrigin(b, 10)
				o.AddPulls(refs - 1)
				way.serve(o, b)
				pollNothing(b, o, refs, way.polls)
			})
		}
	}
}

func pollNothing(b *testing.B, o *origin, refs, polls int) {
	c := compare(b, func() {}, pollers(b, o, polls)...)
	b.ReportMetric(0, "ns/op")
	for _, unit := range []string{wireBytes, wireConnections, cpuMS, wallMS} {
		c.say(unit)
	}
	c.ratio(cpuMS, alone, line)
	c.ratio(cpuMS, ours, loop)
	c.goal("processor time of a poll over that of git fetch", c.ratio(cpuMS, ours, line), 0.1)
	if refs == 20_000 {
		c.goal("bytes of a poll", c.turns[ours][wireBytes].median(), 1023)
	}
}

// pollers are all sides, each up to date, and each with so many polls a round.
func pollers(b *testing.B, o *origin, polls int) []side {
	agent := start(b, o.url, sourceNode)
	fetcher := gitrig.StartFetcher(b, gitrig.BuildFetcher(b, b.TempDir()), o.url, filepath.Join(b.TempDir(), "git"), environment)
	fetcher.Fetch(1, o.Head())
	forGit, forLoop := clone(b, o.url), clone(b, o.url)
	return []side{
		{ours, func() turn {
			return o.over(polls, func() time.Duration {
				return spent(b, agent.pid, func() {
					for range polls {
						agent.ask()
						agent.await("Unchanged")
					}
				})
			})
		}},
		{alone, func() turn {
			return o.over(polls, func() time.Duration {
				return spent(b, fetcher.PID, func() { fetcher.Fetch(polls, o.Head()) })
			})
		}},
		{line, func() turn {
			return o.over(polls, func() (worked time.Duration) {
				for range polls {
					c := command("git", "-C", forGit, "fetch", "-q", "origin", "main")
					run(b, c)
					worked += used(c)
				}
				return worked
			})
		}},
		{loop, func() turn {
			return o.over(polls, func() time.Duration {
				c := command("sh", "loop.sh", forLoop, o.url, "main", fmt.Sprint(polls))
				run(b, c)
				return used(c)
			})
		}},
	}
}

// spent is the processor time that a running process has spent while something was done.
func spent(b testing.TB, pid int, do func()) time.Duration {
	before := processorTime(b, pid)
	do()
	return processorTime(b, pid) - before
}
