package rule

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

func TestDecideRestart(t *testing.T) {
	restarting := Slot{Name: "other-0", Group: "other", Holder: "z"}
	changing := Slot{Name: "other-0", Group: "other", Holder: "z", Commit: wanted}
	changingEtcd := Slot{Name: "other-0", Group: "other", Holder: "z", Commit: wanted, ChangesEtcd: true}
	for name, test := range map[string]struct {
		peer      Node
		ownSlots  []Slot
		otherSlot Slot
		holder    Node
		control   Control
		wantErr   string
	}{
		"it ignores the queue and blocked commits":   {peer: waiting("a", hasBlocked(wanted))},
		"it ignores the regression of another node":  {peer: waiting("a", func(n *Node) { n.Regression = &Regression{Origin: older} })},
		"it keeps a slot that it already holds":      {peer: waiting("a"), ownSlots: slots("b")},
		"it waits for a slot":                        {peer: waiting("a"), ownSlots: slots("a"), wantErr: "node a has held a rollout slot"},
		"it waits for an unready node":               {peer: waiting("a", notReady), wantErr: "node a is not ready"},
		"it runs beside a restart in another group":  {peer: waiting("a"), otherSlot: restarting, holder: waiting("z")},
		"a failed restart in another group stops it": {peer: waiting("a"), otherSlot: restarting, holder: waiting("z", degraded), wantErr: "node z has not recovered"},
		"a failed commit in another group does not":  {peer: waiting("a"), otherSlot: changing, holder: waiting("z", degraded)},
		"it waits for another etcd member":           {peer: waiting("a"), otherSlot: changingEtcd, holder: waiting("z"), wantErr: "its etcd member"},
		"it ignores a holder whose Node was deleted": {peer: waiting("a"), otherSlot: changingEtcd},
		"it honors a pause":                          {peer: waiting("a"), control: Control{Paused: &OperatorAction{By: "ada"}}, wantErr: "paused by ada"},
	} {
		t.Run(name, func(t *testing.T) {
			members := []Node{test.peer, waiting("b")}
			f := &Fleet{Now: noon, Control: test.control, Slots: append(test.ownSlots, test.otherSlot), Groups: map[string]Group{"cp": {Members: members, Slots: test.ownSlots}}}
			request := Request{Node: "b", ChangesEtcd: true, Place: nodeselect.Place{Group: nodeselect.Group{Name: "cp"}, Before: []nodeselect.Group{{Name: "other"}}}}
			_, err := DecideRestart(request, f, append(members, test.holder))
			if (err == nil) != (test.wantErr == "") || err != nil && !strings.Contains(err.Error(), test.wantErr) {
				t.Errorf("error = %v, want %q", err, test.wantErr)
			}
		})
	}
}

func TestDecideRestart_WaitsOnlyForHoldersThatAffectIt(t *testing.T) {
	maintenance := &OperatorAction{By: "ada"}
	server := waiting("z", asControlPlane)
	deadServer := waiting("z", asControlPlane, notReady)
	for name, test := range map[string]struct {
		restartsEtcd bool
		holder       Node
		// slot belongs to another group.
		slot Slot
		want string
	}{
		"etcd waits for a member in maintenance":      {true, deadServer, Slot{Maintenance: maintenance, ChangesEtcd: true}, "is in maintenance"},
		"another Pod does not":                        {false, deadServer, Slot{Maintenance: maintenance, ChangesEtcd: true}, ""},
		"etcd ignores a maintenance without a member": {true, deadServer, Slot{Maintenance: maintenance}, ""},
		"another Pod restarts beside etcd":            {false, server, Slot{ChangesEtcd: true}, ""},
		"a server has not returned from its restart":  {false, deadServer, Slot{}, "has not recovered"},
		"a node without a role is changing etcd":      {true, waiting("z"), Slot{ChangesEtcd: true}, "its etcd member"},
		"the node does not wait for itself":           {true, waiting("a", asControlPlane, degraded), Slot{ChangesEtcd: true}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			request := newRequestOf("a")
			request.ChangesEtcd = test.restartsEtcd
			test.slot.Holder = test.holder.Name
			f := in(Group{Members: []Node{waiting("a", asControlPlane)}}, func(f *Fleet) { f.Slots = []Slot{test.slot} })
			_, err := DecideRestart(request, f, []Node{test.holder})
			wantDecision(t, err, test.want)
		})
	}
}

func TestDecideRestart_RequiresANodeAndAValidSlot(t *testing.T) {
	for name, test := range map[string]struct {
		group Group
		want  string
	}{
		"the Node was deleted":                {Group{}, "Node a does not exist"},
		"the held slot exceeds a lower limit": {Group{Members: []Node{waiting("a"), waiting("b")}, Slots: slots("b", "a")}, "node b has held"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := DecideRestart(newRequestOf("a"), in(test.group), test.group.Members)
			wantDecision(t, err, test.want)
		})
	}
}
