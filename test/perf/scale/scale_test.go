//go:build scale

package scale

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"
)

var (
	nodes   = flag.Int("nodes", 1000, "how many nodes there are")
	upgrade = flag.Duration("upgrade", time.Second, "how long a node takes for a commit")
	soak    = flag.Duration("soak", 3*time.Second, "for how long a group soaks")
	idle    = flag.Duration("idle", 90*time.Second, "how long nothing happens")
	patient = flag.Duration("patient", 30*time.Minute, "how long a rollout may take")
	groups  = flag.Int("groups", 10, "how many groups")
	percent = flag.Int("percent", 10, "the maxUnavailable of each group, as a percentage")
	only    = flag.String("only", "", "push: leave out the deaths and the restarts; faults: leave out what comes before them")
)

func TestAFleetChangesOneNodeAfterTheOther(t *testing.T) {
	s := newSite(t, *nodes, *groups, *soak)
	s.push.upgrade = *upgrade
	var phases []*phase
	in := func(name string, do func(p *phase)) {
		p := &phase{name: name, from: s.meter.read()}
		do(p)
		p.to = s.meter.read()
		phases = append(phases, p)
		fmt.Fprintln(os.Stderr, time.Now().Format(time.TimeOnly), p.row(len(s.nodes)))
	}
	first := s.push.is(0)
	in("all agents start", func(*phase) {
		s.startAll(t)
		s.await(t, first, func(*node) bool { return true })
		s.quiet(5 * time.Second)
	})
	var commits []string
	rollout := func(name string, while func(p *phase, commit string)) {
		in(name, func(p *phase) {
			p.ideal = s.ideal()
			commit := s.push.is(len(commits) + 1)
			commits = append(commits, commit)
			while(p, commit)
			s.quiet(5 * time.Second) // what was reported last
		})
	}
	if *only != "faults" {
		in("idle", func(*phase) { time.Sleep(*idle) })
		rollout("a push", func(_ *phase, commit string) { s.await(t, commit, func(*node) bool { return true }) })
	}
	var dead deaths
	missed := map[string][]string{} // by commit: nodes that need not have run it
	if *only != "push" {
		rollout("5% die", func(_ *phase, commit string) { dead = s.withDeaths(t, commit); missed[commit] = dead.all() })
		in("the dead come back", func(*phase) { s.revive(t, dead); s.quiet(5 * time.Second) })
		rollout("API server restarts", func(_ *phase, commit string) { missed[commit] = dead.deleted; s.withRestarts(t, commit, dead.deleted) })
	}
	s.judge(t, phases, commits, missed)
}

// judge holds what the API server has logged against the rules.
func (s *site) judge(t *testing.T, phases []*phase, commits []string, missed map[string][]string) {
	t.Helper()
	entries, err := ReadAudit(s.AuditLog(t))
	if err != nil {
		t.Fatal(err)
	}
	rules := Rules{Percent: *percent, Soak: *soak}
	for _, g := range s.groups {
		rules.Groups = append(rules.Groups, g.Name)
	}
	ledger := NewLedger(rules, entries)
	for _, commit := range commits {
		ledger.OnceEach(commit, s.names(func(n *node) bool { return !slices.Contains(missed[commit], n.name) }))
	}
	for _, p := range phases {
		p.count(entries)
	}
	next := 0
	for _, p := range phases {
		if p.ideal != 0 {
			p.first, p.last = ledger.Ended(commits[next])
			next++
		}
	}
	s.print(t, phases, entries)
	over := 0
	for _, turn := range ledger.Turns {
		if turn.Over != "" {
			over++
		}
	}
	t.Logf("%d slots acquired, %d of them taken over, at once by group: %v; %d changes nobody saw the answer of", len(ledger.Turns), over, ledger.Most, ledger.Gaps)
	for i, violation := range ledger.Violations {
		if i == 20 {
			t.Errorf("and %d more", len(ledger.Violations)-i)
			break
		}
		t.Error(violation)
	}
	for _, p := range phases {
		if may := len(s.nodes) * int(p.to.at.Sub(p.from.at)/time.Second) / 300; p.name == "idle" && p.asked > may {
			t.Errorf("%d requests in %s while nothing happened: that is more than one a node in five minutes", p.asked, p.to.at.Sub(p.from.at))
		}
	}
	if len(missed) > 0 && over == 0 {
		t.Error("no slot of a node that was deleted was taken over")
	}
	for _, n := range s.nodes {
		if refused := n.refused.Load(); refused != nil {
			t.Errorf("node %s: %s", n.name, *refused)
		}
	}
}

func (s *site) names(which func(*node) bool) []string {
	var names []string
	for _, n := range s.nodes {
		if which(n) {
			names = append(names, n.name)
		}
	}
	return names
}

// ideal is how long a rollout takes if nobody ever waits for anything but the rules.
func (s *site) ideal() time.Duration {
	size := len(s.nodes) / *groups
	at := max(1, size*(*percent)/100)
	rounds := time.Duration((size + at - 1) / at)
	return time.Duration(*groups)*rounds*(*upgrade) + time.Duration(*groups-1)*(*soak)
}

// await returns when all of these nodes run a commit, and have given their rolls back.
func (s *site) await(t *testing.T, commit string, which func(*node) bool) {
	t.Helper()
	began, told := time.Now(), time.Now()
	for {
		left := s.names(func(n *node) bool { return which(n) && !n.runs(commit) })
		if len(left) == 0 {
			return
		}
		if time.Since(began) > *patient {
			t.Errorf("after %s %d nodes do not run commit %.12s: %v", *patient, len(left), commit, left[:min(len(left), 20)])
			return
		}
		if time.Since(told) > 15*time.Second {
			told = time.Now()
			fmt.Fprintln(os.Stderr, told.Format(time.TimeOnly), len(left), "nodes to go")
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// quiet returns when nobody has asked for anything for a while.
func (s *site) quiet(d time.Duration) {
	size, since := int64(0), time.Now()
	for began := time.Now(); time.Since(since) < d && time.Since(began) < 2*time.Minute; time.Sleep(200 * time.Millisecond) {
		if info, err := os.Stat(s.At("audit.log")); err == nil && info.Size() != size {
			size, since = info.Size(), time.Now()
		}
	}
}

// withRestarts kills the API server all the time.
func (s *site) withRestarts(t *testing.T, commit string, deleted []string) {
	t.Helper()
	done := make(chan struct{})
	var restarting sync.WaitGroup
	restarts := 0
	restarting.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(20 * time.Second):
			}
			s.meter.look()
			s.KillAPIServer()
			s.StartAPIServer(t)
			s.meter.is(s.PID())
			restarts++
		}
	})
	s.await(t, commit, func(n *node) bool { return !slices.Contains(deleted, n.name) })
	close(done)
	restarting.Wait()
	time.Sleep(45 * time.Second) // who could not give its roll back tries again, by and by
	t.Logf("the API server was killed %d times", restarts)
}
