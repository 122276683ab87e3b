package rule

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/perch-gitops/perch/nodeselect"
)

var (
	wanted = strings.Repeat("c", 40)
	older  = strings.Repeat("a", 40)
	noon   = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
)

func group(name string, most int, soak time.Duration) nodeselect.Group {
	return nodeselect.Group{Name: name, MaxUnavailable: new(intstr.FromInt32(int32(most))), Soak: metav1.Duration{Duration: soak}}
}

// wants is what a node of group cp asks for.
func wants(node string, most int) Request {
	return Request{Node: node, Commit: wanted, Place: nodeselect.Place{Group: group("cp", most, 0)}}
}

// no is what there is against a node by a part of its fleet.
func no(w Request, read Part, f Fleet) error {
	f.Loaded = read
	return Decide(w, &f).Err
}

// answer says what kind of answer an error is, for how long it lets wait, and its words.
func answer(t *testing.T, err error) (kind string, after time.Duration) {
	t.Helper()
	var wait *RetryAfterError
	var refused *RefusedError
	switch {
	case err == nil:
		return "go", 0
	case errors.As(err, &wait):
		if wait.After <= 0 {
			t.Errorf("it is to be asked again after %s: %v", wait.After, err)
		}
		return "wait", wait.After
	case errors.As(err, &refused):
		return "refuse", 0
	}
	t.Fatalf("no answer: %v", err)
	return "", 0
}

func says(t *testing.T, err error, words ...string) {
	t.Helper()
	for _, word := range words {
		if err == nil || !strings.Contains(err.Error(), word) {
			t.Errorf("it does not say %q: %v", word, err)
		}
	}
}

func TestARolloutThatIsPaused(t *testing.T) {
	mark := OperatorAction{By: "ann", Time: noon, Reason: "the disks are swapped"}
	paused := group("cp", 1, 0)
	paused.Pause = true
	for name, c := range map[string]struct {
		group   nodeselect.Group
		control Control
		want    string
		words   []string
	}{
		"goes on if nobody has said anything":                 {group("cp", 1, 0), Control{}, "go", nil},
		"waits if all of it is paused":                        {group("cp", 1, 0), Control{Paused: &mark}, "wait", []string{"commit cccccccccccc is waiting: the rollout was paused by ann at 2026-03-01T12:00:00Z: the disks are swapped", "run `perch fleet resume` to"}},
		"waits if its group is":                               {group("cp", 1, 0), Control{Groups: map[string]OperatorAction{"cp": mark}}, "wait", []string{`group "cp" was paused by ann`, "`perch fleet resume --group cp`"}},
		"goes on if another group is":                         {group("cp", 1, 0), Control{Groups: map[string]OperatorAction{"edge": mark}}, "go", nil},
		"waits if its fleet file says so":                     {paused, Control{}, "wait", []string{"`pause: true` for group \"cp\"", "push a commit that removes it"}},
		"needs no reason to be paused":                        {group("cp", 1, 0), Control{Paused: &OperatorAction{By: "ann", Time: noon}}, "wait", []string{"at 2026-03-01T12:00:00Z; run `perch"}},
		"names the pause of all first, which is to end first": {paused, Control{Paused: &mark, Groups: map[string]OperatorAction{"cp": mark}}, "wait", []string{"the rollout was paused"}},
	} {
		t.Run(name, func(t *testing.T) {
			err := no(Request{Node: "a", Commit: wanted, Place: nodeselect.Place{Group: c.group}}, PartControl, Fleet{Control: c.control})
			if got, _ := answer(t, err); got != c.want {
				t.Errorf("%s: %v", got, err)
			}
			says(t, err, c.words...)
		})
	}
}

// blocks is all that says which commits were rolled back.
const blocks = PartControl | PartBlocked | PartRollbacks

func TestACommitOfWhichANodeHasBlockedWhatItMakesOfIt(t *testing.T) {
	on := func(name, commit, looked string, ready bool) Node {
		return Node{Name: name, Ready: ready, Group: "masters", DesiredCommit: looked, Blocked: &Block{Commit: commit, Reason: "etcd does not start", Time: noon}}
	}
	retry := func(commit string, at time.Time) Control {
		return Control{Retry: &Retry{Commit: commit, OperatorAction: OperatorAction{Time: at}}}
	}
	saw := func(node string, at, clock time.Time) Control { // whatever his own clock says
		return Control{Retry: &Retry{Commit: wanted, OperatorAction: OperatorAction{Time: clock}, Seen: map[string]time.Time{node: at}}}
	}
	early, late := noon.Add(-time.Hour), noon.Add(time.Hour)
	with := func(n Node, change func(*Block)) Node { change(n.Blocked); return n }
	outside := func(n Node) Node { n.Group = ""; return n }
	backsOff := func(v *Block) { v.Until = late }
	before := func(name, commit string, ran time.Time) Node { // another commit runs there by now, or that one at last
		return Node{Name: name, Ready: true, DesiredCommit: older, RolledBack: []Rollback{{Block: Block{Commit: commit, Reason: "etcd does not start", Time: noon}, SucceededAt: ran}}}
	}
	for name, c := range map[string]struct {
		condemning []Node
		control    Control
		want       string
		words      []string
	}{
		"is not there": {nil, Control{}, "go", nil},
		"is refused":   {[]Node{on("b", wanted, wanted, true)}, Control{}, "refuse", []string{"commit cccccccccccc was rolled back on node b at 2026-03-01T12:00:00Z and will not be rolled out further: push a fix", "Reason: etcd does not start", "`perch retry --fleet --commit cccccccccccc --reason …`"}},
		"is refused though that node is not ready":                                                 {[]Node{on("b", wanted, wanted, false)}, Control{}, "refuse", nil},
		"is this node's own affair":                                                                {[]Node{on("a", wanted, wanted, true)}, Control{}, "go", nil},
		"is tried again if an operator says so later":                                              {[]Node{on("b", wanted, wanted, true)}, retry(wanted, noon.Add(time.Second)), "go", nil},
		"is refused if he said so before":                                                          {[]Node{on("b", wanted, wanted, true)}, retry(wanted, noon.Add(-time.Second)), "refuse", nil},
		"is refused if he said so in that second, as the node itself takes it":                     {[]Node{on("b", wanted, wanted, true)}, retry(wanted, noon), "refuse", nil},
		"is tried again though that node's clock is ahead":                                         {[]Node{on("b", wanted, wanted, true)}, saw("b", noon, early), "go", nil},
		"is refused if that node has blocked it again since, though the operator's clock is ahead": {[]Node{on("b", wanted, wanted, true)}, saw("b", noon.Add(-time.Minute), late), "refuse", nil},
		"is refused if a node has blocked it since, whose clock is not":                            {[]Node{on("b", wanted, wanted, true), on("d", wanted, wanted, true)}, saw("b", noon, early), "refuse", []string{"on node d"}},
		"is refused if he said so of another commit":                                               {[]Node{on("b", wanted, wanted, true)}, retry(older, noon.Add(time.Hour)), "refuse", nil},
		"is refused if one of two blocked it after that":                                           {[]Node{on("b", wanted, wanted, true), on("d", wanted, wanted, true)}, retry(wanted, noon.Add(-time.Second)), "refuse", nil},
		"is another one: that node is to look first":                                               {[]Node{on("b", older, older, true)}, Control{}, "wait", []string{"is waiting to be evaluated by node b, where commit aaaaaaaaaaaa failed", "run `perch status b`", "`perch retry --fleet --commit cccccccccccc --reason …`"}},
		"is another one and that node has looked":                                                  {[]Node{on("b", older, wanted, true)}, Control{}, "go", nil},
		"is another one and that node is not ready":                                                {[]Node{on("b", older, older, false)}, Control{}, "go", nil},
		"is another one and that node was taken out of its group":                                  {[]Node{outside(on("b", older, older, true))}, Control{}, "go", nil},
		"is refused though that node was taken out of its group":                                   {[]Node{outside(on("b", wanted, older, true))}, Control{}, "refuse", nil},
		"is another one and an operator does not want to wait":                                     {[]Node{on("b", older, older, true)}, retry(wanted, noon.Add(time.Second)), "go", nil},
		"is refused long after that node runs another one":                                         {[]Node{before("b", wanted, time.Time{})}, Control{}, "refuse", []string{"rolled back on node b"}},
		"is another one than that node has replaced since, and it has not looked":                  {[]Node{before("b", "d", time.Time{}), with(on("d", older, older, true), func(v *Block) { v.Replaced = true })}, Control{}, "go", nil},
		"runs there after all":                                                                     {[]Node{before("b", wanted, noon)}, Control{}, "go", nil},
		"runs there, whatever was said of it before":                                               {[]Node{{Name: "b", Commit: wanted, RolledBack: before("b", wanted, time.Time{}).RolledBack}}, Control{}, "go", nil},
		"backs off there": {[]Node{with(on("b", wanted, wanted, true), backsOff)}, Control{}, "wait", []string{"rolled back on node b at 2026-03-01T12:00:00Z but is not known to be the cause; that node retries it automatically after 2026-03-01T13:00:00Z"}},
		"backs off there, and an operator does not want to wait":   {[]Node{with(on("b", wanted, wanted, true), backsOff)}, retry(wanted, late), "go", nil},
		"backs off there and blocked elsewhere":                    {[]Node{with(on("b", wanted, wanted, true), backsOff), on("d", wanted, wanted, true)}, Control{}, "refuse", []string{"on node d"}},
		"backs off there, and where it was as well it runs":        {[]Node{with(on("b", wanted, wanted, true), backsOff), before("d", wanted, late)}, Control{}, "go", nil},
		"backs off there after it came to run elsewhere":           {[]Node{with(on("b", wanted, wanted, true), backsOff), before("d", wanted, early)}, Control{}, "wait", nil},
		"backs off there once more after it came to run elsewhere": {[]Node{with(on("b", wanted, wanted, true), func(v *Block) { v.Until, v.Since = late, early.Add(-time.Hour) }), before("d", wanted, early)}, Control{}, "go", nil},
		"backs off there, until that node ran another one":         {[]Node{with(on("b", wanted, older, true), func(v *Block) { v.Until, v.Replaced = late, true })}, Control{}, "refuse", nil},
		"is refused though another node has to look at it":         {[]Node{on("b", older, older, true), on("d", wanted, wanted, true)}, Control{}, "refuse", nil},
	} {
		t.Run(name, func(t *testing.T) {
			f := Fleet{Blocked: c.condemning, Control: c.control}
			err := no(wants("a", 1), blocks, f)
			if got, _ := answer(t, err); got != c.want {
				t.Errorf("%s: %v", got, err)
			}
			if early := no(wants("a", 1), PartControl|PartBlocked, f); (early != nil) != (c.want == "refuse") {
				t.Errorf("before it is known where it was rolled back in the past: %v", early)
			}
			says(t, err, c.words...)
		})
	}
}

// Who was hit itself may find out whether that was by chance; others may not.
func TestACommitThatWasRolledBackOnSeveralNodes(t *testing.T) {
	off := []Node{{Name: "b", Ready: true, DesiredCommit: wanted, Blocked: &Block{Commit: wanted, Time: noon, Until: noon}}}
	again := wants("a", 2)
	again.IsRetry = true
	if err := no(again, blocks, Fleet{Blocked: off}); err != nil {
		t.Errorf("who backs off itself is kept from trying it again: %v", err)
	}
	off[0].Blocked.Until = time.Time{}
	if kind, _ := answer(t, no(again, blocks, Fleet{Blocked: off})); kind != "refuse" {
		t.Errorf("where another node knows that it is to blame: %s", kind)
	}
	held := []Slot{{Holder: "b", Group: "cp", Commit: wanted, IsRetry: true, Since: noon}}
	oneAgain := func(w Request, held []Slot, gone map[string]bool) error {
		w.IsRetry = true
		return no(w, AllParts, Fleet{Slots: held, DeletedHolders: gone, Groups: map[string]Group{"cp": {Members: []Node{waiting("a")}}}})
	}
	says(t, oneAgain(again, held, nil), `node b in group "cp" also rolled it back and has been retrying it since 2026-03-01T12:00:00Z`)
	for name, err := range map[string]error{
		"itself":                      oneAgain(again, []Slot{{Holder: "a", Commit: wanted, IsRetry: true}}, nil),
		"one that is gone":            oneAgain(again, held, set("b")),
		"one that has another":        oneAgain(again, []Slot{{Holder: "b", Commit: older, IsRetry: true}}, nil),
		"one to which it is new":      oneAgain(again, []Slot{{Holder: "b", Commit: wanted}}, nil),
		"one, though it is new to it": no(wants("a", 2), AllParts, Fleet{Slots: held, Groups: map[string]Group{"cp": {Members: []Node{waiting("a")}}}}),
	} {
		if err != nil {
			t.Errorf("it waits for %s: %v", name, err)
		}
	}
}

// A node that is unhealthy with one commit waits for nobody with the next. But it is not to find out once more what another node has found out.
func TestWhatRepairsANodeIsKeptBackByNothingButNodesThatHaveTriedIt(t *testing.T) {
	w := wants("a", 1)
	w.IsFix, w.Digest = true, "d1"
	w.Place.Group.Pause, w.Place.Before = true, []nodeselect.Group{{Name: "canary"}}
	paused, retried := Control{Paused: &OperatorAction{Time: noon}}, Control{Retry: &Retry{Commit: wanted, OperatorAction: OperatorAction{Time: noon.Add(time.Second)}}}
	on := func(commit, digest string, until time.Time) []Node {
		return []Node{{Name: "b", Ready: true, DesiredCommit: older, Blocked: &Block{Commit: commit, Digest: digest, Reason: "etcd does not start", Time: noon, Until: until}}}
	}
	for name, c := range map[string]struct {
		Fleet
		want  string
		words []string
	}{
		"there are none":                        {Fleet{Control: paused}, "go", nil},
		"one has blocked it":                    {Fleet{Blocked: on(wanted, "d2", time.Time{})}, "refuse", []string{"commit cccccccccccc was rolled back on node b"}},
		"one has, and is no Node any more":      {Fleet{Departed: on(wanted, "d2", time.Time{})}, "refuse", nil},
		"one has, and an operator wants it":     {Fleet{Blocked: on(wanted, "d2", time.Time{}), Control: retried}, "go", nil},
		"one has blocked what it makes of it":   {Fleet{Blocked: on(older, "d1", time.Time{})}, "refuse", []string{"commit cccccccccccc renders the same manifests for this node as commit aaaaaaaaaaaa, which was rolled back on node b"}},
		"one has blocked another one":           {Fleet{Blocked: on(older, "d2", time.Time{})}, "go", nil},
		"one backs off from it":                 {Fleet{Blocked: on(wanted, "d2", noon)}, "wait", nil},
		"one that comes first does not run it":  {Fleet{Lagging: []Node{{Name: "x", Group: "canary", Ready: true}}}, "go", nil},
		"one of its group holds a rollout slot": {Fleet{Groups: map[string]Group{"cp": {Members: []Node{waiting("a")}, Slots: slots("x")}}}, "go", nil},
	} {
		t.Run(name, func(t *testing.T) {
			err := no(w, AllParts, c.Fleet)
			if got, _ := answer(t, err); got != c.want {
				t.Errorf("%s: %v", got, err)
			}
			says(t, err, c.words...)
		})
	}
	if d := Decide(w, &Fleet{Loaded: blocks | PartSlots}); d.Missing != 0 {
		t.Errorf("it is to read %b of the fleet as well", d.Missing)
	}
}

// Whatever the last group says: each one that comes first has to be done.
func TestAllGroupsThatComeFirstAreAskedFor(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		w := wants("a", 1)
		groups := map[string]Group{}
		alone := 0 // groups that are not done, asked for by themselves
		for i := range 1 + random.IntN(4) {
			g := group(fmt.Sprint("g", i), 1+random.IntN(2), time.Duration(random.IntN(2))*time.Hour)
			w.Place.Before = append(w.Place.Before, g)
			var of []Node
			for j := range random.IntN(4) {
				n := Node{Name: fmt.Sprint(g.Name, "-", j), Group: g.Name, Ready: random.IntN(6) > 0, Commit: wanted, DesiredCommit: wanted, RunningSince: noon.Add(-2 * time.Hour)}
				if random.IntN(8) == 0 {
					n.Commit = older
				}
				if random.IntN(8) == 0 {
					n.RunningSince = noon
				}
				of = append(of, n)
			}
			groups[g.Name] = Group{Members: of, Slots: []Slot{{Group: g.Name, Holder: []string{"", "", "", "x"}[random.IntN(4)]}}}
			if after(g, groups[g.Name], nil) != nil {
				alone++
			}
		}
		if err := no(w, before, Fleet{Groups: groups, Now: noon}); (err != nil) != (alone > 0) {
			t.Fatalf("%d groups are not done, and it is told %v\n%+v", alone, err, groups)
		}
	}
}

// before is all that has to be read of the groups that come first, before there is anything to be asked of the own one.
const before = blocks | PartLagging | PartNearestGroups

// after is what a node is told whose group comes after one.
func after(group nodeselect.Group, is Group, gone map[string]bool) error {
	w := wants("a", 1)
	w.Place.Before = []nodeselect.Group{group}
	return no(w, before, Fleet{Groups: map[string]Group{group.Name: is}, DeletedHolders: gone, Now: noon})
}

func TestAGroupThatComesFirst(t *testing.T) {
	runs := func(name string, ago time.Duration) Node {
		return Node{Name: name, Ready: true, Commit: wanted, DesiredCommit: wanted, RunningSince: noon.Add(-ago)}
	}
	old := func(name string, ready bool) Node {
		return Node{Name: name, Ready: ready, Commit: older, DesiredCommit: wanted}
	}
	for name, c := range map[string]struct {
		group   nodeselect.Group
		members []Node
		want    string
		after   time.Duration
		words   []string
	}{
		"has no nodes":                        {group("canary", 1, time.Hour), nil, "go", 0, nil},
		"runs it":                             {group("canary", 1, 0), []Node{runs("x", 0), runs("y", 0)}, "go", 0, nil},
		"does not run it all":                 {group("canary", 1, 0), []Node{runs("x", 0), old("y", true)}, "wait", groupRetryInterval, []string{`is waiting for earlier group "canary": node y is not running it yet`}},
		"has looked at it and says why not":   {group("canary", 1, 0), []Node{{Name: "y", Ready: true, DesiredCommit: wanted, WaitingFor: "etcd"}}, "wait", groupRetryInterval, []string{"(waiting for: etcd)"}},
		"has looked at it and is not healthy": {group("canary", 1, 0), []Node{{Name: "y", Ready: true, DesiredCommit: wanted, Outcome: "Degraded"}}, "wait", groupRetryInterval, []string{"(Degraded)"}},
		"has not looked at it":                {group("canary", 1, 0), []Node{{Name: "y", Ready: true, DesiredCommit: older, Outcome: "Confirmed"}}, "wait", groupRetryInterval, []string{"and has not evaluated it"}},
		"may miss as many as are allowed":     {group("canary", 1, 0), []Node{runs("x", 0), old("y", false)}, "go", 0, nil},
		"misses more than are allowed":        {group("canary", 1, 0), []Node{runs("x", 0), old("y", false), old("z", false)}, "wait", groupRetryInterval, []string{"y, z are not ready, but maxUnavailable is 1"}},
		"misses one that runs it":             {group("canary", 1, 0), []Node{runs("x", 0), old("y", false), {Name: "z", Commit: wanted}}, "wait", groupRetryInterval, []string{"y, z are not ready"}},
		"misses very many":                    {group("canary", 1, 0), []Node{old("u", false), old("v", false), old("w", false), old("x", false)}, "wait", groupRetryInterval, []string{"u, v, w and others are not ready"}},
		"may miss two of two hundred percent": {nodeselect.Group{Name: "canary", MaxUnavailable: new(intstr.FromString("50%"))}, []Node{runs("x", 0), runs("w", 0), old("y", false), old("z", false)}, "go", 0, nil},
		"soaks":                               {group("canary", 1, 10*time.Minute), []Node{runs("x", time.Hour), runs("y", 4*time.Minute)}, "wait", 6 * time.Minute, []string{`is waiting for group "canary" to soak: its most recently updated node, y, has been running it since 2026-03-01T11:56:00Z, and the soak time is 10m0s`}},
		"has soaked":                          {group("canary", 1, 10*time.Minute), []Node{runs("x", time.Hour), runs("y", 10*time.Minute)}, "go", 0, nil},
		"soaks without one that is not there": {group("canary", 1, 10*time.Minute), []Node{runs("x", time.Hour), {Name: "y", Commit: wanted, RunningSince: noon}}, "go", 0, nil},
		"soaks by a clock that goes wrong, and not for longer than it is to": {group("canary", 1, 10*time.Minute), []Node{runs("x", -time.Hour)}, "wait", 10 * time.Minute, nil},
	} {
		t.Run(name, func(t *testing.T) {
			err := after(c.group, Group{Members: c.members}, nil)
			got, after := answer(t, err)
			if got != c.want || after != c.after {
				t.Errorf("%s after %s: %v", got, after, err)
			}
			says(t, err, c.words...)
			var wait *RetryAfterError
			if errors.As(err, &wait) && wait.IsSoaking != strings.Contains(wait.Reason, "to soak") {
				t.Errorf("soaks: %v, %s", wait.IsSoaking, wait.Reason)
			}
			w := wants("a", 1)
			w.Place.Before = []nodeselect.Group{c.group}
			var few []Node
			for _, node := range c.members {
				if node.Group = c.group.Name; node.Commit != wanted {
					few = append(few, node)
				}
			}
			if part := no(w, blocks|PartLagging, Fleet{Lagging: few}); part != nil && c.want == "go" || part != nil && part.Error() != err.Error() {
				t.Errorf("of those alone that do not run it: %v", part)
			}
		})
	}
}

func TestAGroupThatComesFirstAndHasASlot(t *testing.T) {
	for name, c := range map[string]struct {
		slots []Slot
		gone  map[string]bool
		want  string
	}{
		"has no slots":                {nil, nil, "go"},
		"has given all back":          {slots("-", "-"), nil, "go"},
		"has not given one back":      {slots("-", "x"), nil, "wait"},
		"has one of a node that left": {slots("x"), set("x"), "go"},
	} {
		t.Run(name, func(t *testing.T) {
			err := after(group("canary", 1, 0), Group{Members: []Node{{Name: "y", Ready: true, Commit: wanted}}, Slots: c.slots}, c.gone)
			got, _ := answer(t, err)
			if got != c.want {
				t.Errorf("%s: %v", got, err)
			}
			if got == "wait" {
				says(t, err, `is waiting for earlier group "canary": node x has held a rollout slot since 2026-03-01T12:00:00Z`)
			}
		})
	}
}

// A canary that is away has not been a canary.
func TestAGroupThatNobodyHasSeenTheCommitRunOnIsNotDone(t *testing.T) {
	canary := nodeselect.Group{Name: "canary"}
	away := []Node{{Name: "a", Commit: older}}
	says(t, after(canary, Group{Members: away}, nil), "none of its nodes is ready and running the commit")
	if err := after(canary, Group{Members: append(away, Node{Name: "x", Ready: true, Commit: wanted})}, nil); err != nil {
		t.Errorf("one is away, and another one runs it: %v", err)
	}
}

// Its nodes may have been registered anew, and say nothing yet.
func TestAGroupWithoutNodesIsBelievedInAfterAMinute(t *testing.T) {
	w := wants("a", 1)
	w.Place.Before, w.Since = []nodeselect.Group{{Name: "canary"}}, noon
	f := Fleet{Groups: map[string]Group{"canary": {}}, Now: noon.Add(PriorityTimeout - time.Second)}
	says(t, no(w, before, f), `is waiting up to a minute for earlier group "canary"`)
	f.Now = noon.Add(PriorityTimeout)
	if err := no(w, before, f); err != nil {
		t.Errorf("after a minute: %v", err)
	}
}
