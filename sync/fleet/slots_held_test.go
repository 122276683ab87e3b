package fleet

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/perch-gitops/perch/nodeselect"
)

// A node that is of another group than when it acquired its slot holds two slots for a while.
func TestEverySlotThatANodeHoldsIsGivenBack(t *testing.T) {
	c := newCluster(t, "a")
	a, dir := c.agent("a", t.TempDir()), t.TempDir()
	other := nodeselect.Group{Name: "workers"}
	a.Settle(t.Context(), in(cp, c1), true)
	goes(t, a.Acquire(t.Context(), in(cp, c1)))
	goes(t, a.Acquire(t.Context(), in(other, c2)))
	if a.Settle(t.Context(), in(other, c2).ran(), true); c.holder("cp-0") != "-" || c.holder("workers-0") != "-" || a.record.MayHoldSlot {
		t.Errorf("%s and %s have them", c.holder("cp-0"), c.holder("workers-0"))
	}

	two := nodeselect.Group{Name: "two", MaxUnavailable: new(intstr.FromInt32(2))}
	a = c.agent("a", dir)
	a.inFlightTimeout = time.Minute
	a.Settle(t.Context(), in(two, c1), true)
	c.fails(func(w http.ResponseWriter, r *http.Request, _ func()) bool {
		if r.Method == http.MethodPost {
			hangUp(w)
		}
		return r.Method == http.MethodPost
	})
	waits(t, a.Acquire(t.Context(), in(two, c1)))
	c.fails(nil)
	goes(t, later(a).Acquire(t.Context(), in(two, c1)))
	c.patch(leasesPath+"/two-1", `{"metadata": {"labels": {"perch/group": "two"}}, "spec": {"holderIdentity": "a"}}`) // what had no answer
	if again := a.Settle(t.Context(), in(two, c1).ran(), true).Again; c.holder("two-0") != "-" || c.holder("two-1") != "-" || again < 50*time.Second || !loadRecord(dir).MayHoldSlot {
		t.Errorf("%s and %s have them, and it looks again after %s", c.holder("two-0"), c.holder("two-1"), again)
	}
	c.patch(leasesPath+"/two-1", `{"spec": {"holderIdentity": "a"}}`)
	a.unconfirmedWriteAt = time.Now().Add(-time.Hour)
	if settled := a.Settle(t.Context(), in(two, c1).ran(), true); c.holder("two-1") != "-" || settled != (outcome{}) || loadRecord(dir).MayHoldSlot || !a.unconfirmedWriteAt.IsZero() {
		t.Errorf("%s has it: %+v", c.holder("two-1"), settled)
	}
}

func TestASlotOfAnEarlierProcess(t *testing.T) {
	for name, damage := range map[string]func(file string) error{
		"is remembered":                        func(string) error { return nil },
		"is given back if its memory is lost":  os.Remove,
		"is given back if its memory is empty": func(file string) error { return os.WriteFile(file, nil, 0o600) },
		"is given back if its memory is damaged": func(file string) error {
			return os.WriteFile(file, []byte(`{"turn": false, "runs": 7`), 0o600)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, dir := newCluster(t, "a"), t.TempDir()
			goes(t, c.agent("a", dir).Acquire(t.Context(), in(cp, c1)))
			if !loadRecord(dir).MayHoldSlot {
				t.Fatal("it is not on the disk")
			}
			if err := damage(filepath.Join(dir, recordFile)); err != nil {
				t.Fatal(err)
			}
			a := c.agent("a", dir)
			if a.Settle(t.Context(), in(cp, c1), false); c.holder("cp-0") != "a" {
				t.Fatal("it is given back in the middle of the change")
			}
			if a.Settle(t.Context(), in(cp, c1).ran(), true); c.holder("cp-0") != "-" || loadRecord(dir).MayHoldSlot {
				t.Errorf("%s has it", c.holder("cp-0"))
			}
		})
	}
	t.Run("that is taken away meanwhile is asked for again", func(t *testing.T) {
		c, dir := newCluster(t, "a", "b"), t.TempDir()
		goes(t, c.agent("a", dir).Acquire(t.Context(), in(cp, c1)))
		c.patch(leasesPath+"/cp-0", `{"spec": {"holderIdentity": "b"}}`)
		waits(t, c.agent("a", dir).Acquire(t.Context(), in(cp, c1)), "node b has held a rollout slot")
	})
	t.Run("soaks on", func(t *testing.T) {
		c, dir := newCluster(t, "a"), t.TempDir()
		c.agent("a", dir).Settle(t.Context(), in(cp, c1).ran(), true)
		since := c.says("a", "annotations", AnnotationRunningSince)
		time.Sleep(1100 * time.Millisecond)
		c.agent("a", dir).Settle(t.Context(), in(cp, c1).ran(), true)
		if again := c.says("a", "annotations", AnnotationRunningSince); since == "" || again != since {
			t.Errorf("%q, then %q", since, again)
		}
	})
}

func TestASlotOfANodeThatIsNotThereAnyMore(t *testing.T) {
	c := newCluster(t, "a", "b")
	a, b := c.agent("a", t.TempDir()), c.agent("b", t.TempDir())
	goes(t, a.Acquire(t.Context(), in(cp, c1)))
	c.patch(nodesPath+"/a", `{"metadata": {"labels": {"perch/group": null}}}`)
	waits(t, b.Acquire(t.Context(), in(cp, c1)), "node a has held a rollout slot")
	c.remove(nodesPath + "/a")
	goes(t, b.Acquire(t.Context(), in(cp, c1)))
	if c.holder("cp-0") != "b" {
		t.Errorf("%s has it", c.holder("cp-0"))
	}
	if a.Settle(t.Context(), in(cp, c1), true); c.holder("cp-0") != "b" {
		t.Error("who was thought to be gone takes it away")
	}
	if c.remove(nodesPath + "/b"); b.Settle(t.Context(), in(cp, c1).ran(), true) != (outcome{}) || c.holder("cp-0") != "-" {
		t.Errorf("one that is gone does not give back what it has: %s", c.holder("cp-0"))
	}
}

func TestASlotThatWasTakenAwayIsNotReleased(t *testing.T) {
	c := newCluster(t, "a", "b")
	a := c.agent("a", t.TempDir())
	goes(t, a.Acquire(t.Context(), in(cp, c1)))
	c.patch(leasesPath+"/cp-0", `{"spec": {"holderIdentity": "b"}}`)
	if a.Settle(t.Context(), in(cp, c1).ran(), true); c.holder("cp-0") != "b" {
		t.Errorf("%s has it", c.holder("cp-0"))
	}
	c.requests()
	if settled := a.Settle(t.Context(), in(cp, c1).ran(), true); settled != (outcome{}) || len(c.requests()) > 0 {
		t.Errorf("it looks for a slot still: %+v", settled)
	}
}
