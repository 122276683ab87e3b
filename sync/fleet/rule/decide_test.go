package rule

import (
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

// What was not read may be in the way.
func TestNobodyGoesBeforeAllIsReadThatConcernsHim(t *testing.T) {
	first, last, again := wants("a", 1), wants("a", 1), wants("a", 1)
	last.Place.Before = []nodeselect.Group{{Name: "canary"}}
	again.IsRetry = true
	const own = PartControl | PartBlocked | PartRollbacks | PartSlots | PartMembers | PartRecheck
	for name, c := range map[string]struct {
		want     Request
		concerns Part
	}{
		"who is of the first group":    {first, own},
		"who is of a later one":        {last, AllParts},
		"who tries a commit once more": {again, own | PartOtherGroups},
	} {
		for read := range AllParts + 1 {
			f := Fleet{Loaded: read, Groups: map[string]Group{"cp": {Members: []Node{waiting("a")}}}, Now: noon}
			d := Decide(c.want, &f)
			missing := c.concerns &^ read
			if missing &= -missing; d.Missing != missing || d.Err != nil { // the first of them
				t.Errorf("%s, who has read %b, has to read %b first, and not %b: %v", name, read, missing, d.Missing, d.Err)
			}
		}
	}
}

func TestDecide_ConsidersOtherGroups(t *testing.T) {
	newFleet := func(loaded Part) *Fleet {
		return &Fleet{Loaded: loaded, Now: noon, Groups: map[string]Group{"cp": {Members: []Node{waiting("a")}}}}
	}
	lagging := []Node{{Name: "z", Group: "canary", Ready: true, Commit: older}}
	later := newRequestOf("a")
	later.Place.Before = []nodeselect.Group{{Name: "canary"}}

	t.Run("a sample stops a node before it lists a whole group", func(t *testing.T) {
		f := newFleet(PartControl | PartBlocked | PartRollbacks | PartLagging)
		f.Lagging = lagging
		wantDecision(t, Decide(later, f).Err, "node z is not running it yet")
	})
	t.Run("an earlier group that is read last still stops a node", func(t *testing.T) {
		f := newFleet(AllParts &^ PartOtherGroups)
		f.Loaded |= Decide(later, f).Missing
		f.Groups["canary"] = Group{Members: lagging}
		wantDecision(t, Decide(later, f).Err, "node z is not running it yet")
	})
	t.Run("the first group does not change etcd beside a later group", func(t *testing.T) {
		request := newRequestOf("a")
		request.ChangesEtcd = true
		f := newFleet(AllParts)
		wantDecision(t, Decide(request, f).Err, "")
		f.Slots = []Slot{{Group: "rest", Holder: "z", ChangesEtcd: true}}
		wantDecision(t, Decide(request, f).Err, "is also changing etcd")
	})
}

// A node in a full group rereads only the slots, so it would miss that a Node has become ready or was deleted.
func TestDecide_IsFullOnlyIfMembersHoldTheSlots(t *testing.T) {
	for name, test := range map[string]struct {
		holder string
		want   bool
	}{
		"a member holds the slot":       {"b", true},
		"a member is only unready":      {"", false},
		"the holder has left the group": {"z", false},
	} {
		t.Run(name, func(t *testing.T) {
			group := Group{Members: []Node{waiting("a"), waiting("b", notReady)}, Slots: slots(test.holder)}
			if d := Decide(newRequestOf("a"), in(group)); d.Err == nil || d.IsFull != test.want {
				t.Errorf("Decide() = %+v, want a wait with IsFull = %t", d, test.want)
			}
		})
	}
}

func TestDecide_LetsOnlyARetryPassACanaryThatWaitsForIt(t *testing.T) {
	for name, test := range map[string]struct {
		isRetry bool
		canary  Node
		want    string
	}{
		"the canary waits for the retry":       {true, waiting("z"), ""},
		"the request is no retry":              {false, waiting("z"), "earlier group"},
		"the canary is held":                   {true, waiting("z", holdsPod), "earlier group"},
		"the canary waits with another commit": {true, waiting("z", func(n *Node) { n.DesiredCommit = "other" }), "earlier group"},
	} {
		t.Run(name, func(t *testing.T) {
			request := newRequestOf("a")
			request.IsRetry = test.isRetry
			request.Place.Before = []nodeselect.Group{{Name: "canary"}}
			f := in(Group{Members: []Node{waiting("a")}}, func(f *Fleet) { f.Groups["canary"] = Group{Members: []Node{test.canary}} })
			wantDecision(t, Decide(request, f).Err, test.want)
		})
	}
}

func TestDecide_EndsABackoffOnlyAfterASuccessOfTheSameCommit(t *testing.T) {
	for succeeded, want := range map[string]string{wanted: "", older: "it was rolled back on node y"} {
		f := in(Group{Members: []Node{waiting("a")}}, func(f *Fleet) {
			f.Blocked = []Node{waiting("y", backingOff)}
			f.RolledBack = []Node{{Name: "z", RolledBack: []Rollback{{Block: Block{Commit: succeeded}, SucceededAt: noon}}}}
		})
		wantDecision(t, Decide(newRequestOf("a"), f).Err, want)
	}
}
