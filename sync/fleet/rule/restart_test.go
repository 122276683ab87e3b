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
		"it keeps a slot that it already holds":      {peer: waiting("a"), ownSlots: slots("b")},
		"it waits for a slot":                        {peer: waiting("a"), ownSlots: slots("a"), wantErr: "node a has held a rollout slot"},
		"it waits for an unready node":               {peer: waiting("a", notReady), wantErr: "node a is not ready"},
		"it runs beside a restart in another group":  {peer: waiting("a"), otherSlot: restarting, holder: waiting("z")},
		"a failed restart in another group stops it": {peer: waiting("a"), otherSlot: restarting, holder: waiting("z", degraded), wantErr: "node z has not recovered"},
		"a failed commit in another group does not":  {peer: waiting("a"), otherSlot: changing, holder: waiting("z", degraded)},
		"it waits for another etcd member":           {peer: waiting("a"), otherSlot: changingEtcd, holder: waiting("z"), wantErr: "its etcd member"},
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
