//go:build e2e

package singlenode

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/perch-gitops/perch/test/framework/node"
)

// What hold, rollback, release, retry and the death of the agent do in each phase of a change, on a real kubelet: the state afterwards is
// what the command promised. Each part has a node of its own, and all of them write one table.
func TestSteering(t *testing.T) {
	t.Parallel()
	table := &cells{}
	t.Cleanup(table.print) // when all parts have ended
	for _, part := range []struct {
		name      string
		storeWave int
		tell      func(*steered)
	}{
		{"idle", afterWeb, steeredWhileIdle},
		{"forward", afterWeb, steeredForward},
		{"back", afterWeb, steeredOnTheWayBack},
		{"degraded", withWeb, steeredWhileDegraded},
		{"windows", withWeb, steeredByWindows},
	} {
		t.Run(part.name, func(t *testing.T) {
			t.Parallel()
			part.tell(newSteered(t, "steer-"+part.name, part.storeWave, table))
		})
	}
}

// The waves of the Pod store. If it comes after web, a rollback waits 90 s for an unhealthy web before the deadline begins.
const (
	withWeb  = 10
	afterWeb = 20
)

// cells is a table of phase and action, and what came of it.
type cells struct {
	mutex sync.Mutex
	rows  map[string][]string // by node
}

func (c *cells) add(node, format string, args ...any) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.rows == nil {
		c.rows = map[string][]string{}
	}
	c.rows[node] = append(c.rows[node], fmt.Sprintf(format, args...))
}

func (c *cells) print() {
	var out strings.Builder
	table := tabwriter.NewWriter(&out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(table, "PHASE\tACTION\tTOOK\tRESULT\tOUTCOME\tSTATE AFTERWARDS")
	for _, node := range slices.Sorted(maps.Keys(c.rows)) {
		fmt.Fprintln(table, strings.Join(c.rows[node], "\n"))
	}
	table.Flush()
	fmt.Print(out.String())
}

// steered is a node with two Pods, web and store. Whether web gets healthy is decided by the test, for each revision by itself.
type steered struct {
	*rig
	table    *cells
	health   *readiness
	registry *node.Registry
	port     int
	storing  int // what store's manifest says
	serial   int // of the last note
	now      past
	before   past // the revision that the node ran before
}

// past is a revision by what its web says.
type past struct{ note, commit, digest string }

func newSteered(t *testing.T, name string, storeWave int, table *cells) *steered {
	t.Helper()
	r := newRig(t, node.Options{Name: name, Standalone: true}, "deadline: 45s, soak: 2s")
	s := &steered{rig: r, table: table, health: newReadiness(t), registry: node.StartRegistry(t), port: r.freePort()}
	s.put("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays:\n- path: node\n  nodeSelector: {}\n")
	s.put("node/kustomization.yaml", "resources: [web.yaml, store.yaml]\n")
	s.put("node/store.yaml", strings.Replace(appPod("store", storeWave, r.freePort()), "terminationGracePeriodSeconds: 5", "terminationGracePeriodSeconds: 1", 1))
	s.start()
	for range 2 {
		note := s.next()
		s.web(note)
		s.lands(note, s.pushed(note))
	}
	s.neverEmpty()
	return s
}

// cell is one action in one phase: what it returns is what came of it. What follows builds on it.
func (s *steered) cell(phase, action string, do func(*steered) string) {
	s.Helper()
	outer, inner := s.T, *s.rig
	outcome, begun := "", time.Now()
	ok := s.Run(strings.ReplaceAll(phase+"/"+action, " ", "-"), func(t *testing.T) {
		inner.T, inner.git.T = t, t
		inner.tl.Restart()
		inner.tl.Add("test   === %s: %s", phase, action)
		cell := *s
		cell.rig = &inner
		defer func() { kept := s.rig; *s = cell; s.rig = kept }()
		outcome = do(&cell)
	})
	*s.rig = inner
	s.T, s.git.T = outer, outer
	result := map[bool]string{true: "as promised", false: "NOT AS PROMISED"}[ok]
	s.table.add(s.n.Name, "%s\t%s\t%.0fs\t%s\t%s\t%s", phase, action, time.Since(begun).Seconds(), result, outcome, s.summary())
	if !ok {
		s.FailNow()
	}
}

// perch runs a command as an operator would, and returns its exit code and all that it says.
func (s *steered) perch(args ...string) (int, string) {
	s.Helper()
	code, said := s.rig.perch(args...)
	s.tl.Add("test   perch %s exits with %d: %s", strings.Join(args, " "), code, strings.TrimSpace(said))
	return code, said
}

// begin starts a command that waits for something; the returned func waits for its end.
func (s *steered) begin(args ...string) func() (int, string) {
	s.Helper()
	code, said, done := 0, "", make(chan struct{})
	go func() {
		defer close(done)
		code, said = s.perch(args...)
	}()
	return func() (int, string) { <-done; return code, said }
}

// must runs a command and checks its exit code and what it says.
func (s *steered) must(code int, says string, args ...string) {
	s.Helper()
	if got, said := s.perch(args...); got != code || !strings.Contains(said, says) {
		s.Fatalf("perch %s: exit code %d, want %d and %q: %s", strings.Join(args, " "), got, code, says, said)
	}
}
