package fleetcmd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// Unlocking a node that is off helps no node that waits because that one is unavailable.
func TestAGroupMayStillWaitAfterUnlock(t *testing.T) {
	for name, c := range map[string]struct {
		most string
		off  []int // of the members: 2 to 4 are control-plane nodes, and 3 holds a rollout slot
		says string
	}{
		"its holder is off, and there is no other place":     {"1", []int{3}, "Group control-plane is still waiting: node cp-2 is not Ready, and at most 1 of its nodes may be unavailable"},
		"there is another place":                             {"2", []int{3}, ""},
		"there was, and another node is off, too":            {"2", []int{3, 4}, "at most 2 of its nodes may be unavailable"},
		"its holder is there":                                {"1", nil, ""},
		"its holder is there, and it is another that is off": {"1", []int{4}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := aFleet(func(f *fleet.Fleet) {
				for i := range f.Members {
					f.Members[i].Place.MaxUnavailable = c.most
				}
				for _, i := range c.off {
					f.Members[i].Ready = false
				}
			})
			says := explainGroupStillWaiting(f, f.Slots[0])
			if !strings.Contains(says, c.says) || (says == "") != (c.says == "") {
				t.Errorf("%q", says)
			}
			for _, help := range []string{"bring the node back", "`kubectl delete node cp-2`", "`kubectl label node cp-2 perch/group-`"} {
				if says != "" && !strings.Contains(says, help) {
					t.Errorf("%q has no %s", says, help)
				}
			}
		})
	}
}

func TestUnlockingADegradedNodeUnblocksNoCommit(t *testing.T) {
	f := aFleet(func(f *fleet.Fleet) {
		f.Members[1].Blocked = &rule.Block{Commit: strings.Repeat("b1", 20), Time: time.Now()}
	})
	slot := rule.Slot{Holder: f.Members[1].Name}
	if says := explainCommitStillRefused(f, slot); !strings.Contains(says, "refuse commit b1b1b1b1b1b1") || !strings.Contains(says, "`perch hold` on "+slot.Holder+", then `perch retry --fleet --commit b1b1b1b1b1b1`") {
		t.Errorf("%q", says)
	}
	f.Control.Retry = &rule.Retry{Commit: strings.Repeat("b1", 20), OperatorAction: rule.OperatorAction{Time: time.Now().Add(time.Minute)}}
	if says := explainCommitStillRefused(f, slot); says != "" {
		t.Errorf("an operator has said so already, and it says %q", says)
	}
}

// Group cp has a slot cp-0, and may have a node cp-0. That name must not free the slot of another node.
func TestANodeMayBeNamedLikeASlot(t *testing.T) {
	fleetOf := func(names ...string) fleet.Fleet {
		f := fleet.Fleet{Slots: []rule.Slot{{Name: "cp-0", Group: "cp", Holder: "cp-1"}}}
		for _, name := range names {
			f.Members = append(f.Members, fleet.Member{Node: rule.Node{Name: name, Group: "cp"}})
		}
		return f
	}
	if held := findHeldSlots(fleetOf("cp-0", "cp-1"), "cp-0"); len(held) != 0 {
		t.Errorf("node cp-0 holds %v", held)
	}
	if says := explainNothingToUnlock(fleetOf("cp-0", "cp-1"), "cp-0"); says != "nothing to unlock: node cp-0 holds no rollout slot. To free the slot with that name, specify its holder; node cp-1 holds slot cp-0" {
		t.Error(says)
	}
	if held := findHeldSlots(fleetOf("cp-1", "cp-2"), "cp-0"); len(held) != 1 || held[0].Holder != "cp-1" {
		t.Errorf("where no node has its name, slot cp-0 is %v", held)
	}
	silent := fleetOf("cp-1")
	silent.Uncoordinated = []string{"cp-0"}
	if held := findHeldSlots(silent, "cp-0"); len(held) != 0 {
		t.Errorf("node cp-0, whose agent says nothing, holds %v", held)
	}
}

// A node whose group was changed may hold a slot of each. If the cluster goes down between the two, one of them is free already.
func TestUnlockSaysWhatItHasFreedBeforeItFailed(t *testing.T) {
	cluster := fakes.NewCluster("cp-1")
	cluster.Patch(fakes.NodesPath+"/cp-1", map[string]any{"metadata": map[string]any{"labels": map[string]any{"perch/group": "cp"}}})
	c := fleet.Config{Access: apiclient.Access{Namespace: "perch-system", Transport: fakes.Network{Handler: cluster, InjectFault: func(r *http.Request) fakes.Fault {
		return fakes.Fault{RequestLost: r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, "/old-0")}
	}}}}
	for _, group := range []string{"cp", "old"} {
		lease := fmt.Sprintf(`{"metadata": {"name": "%[1]s-0", "labels": {"perch/group": %[1]q}}, "spec": {"holderIdentity": "cp-1"}}`, group)
		answer, err := c.Transport.RoundTrip(httptest.NewRequest(http.MethodPost, fakes.LeasesPath, strings.NewReader(lease)))
		if err != nil || answer.StatusCode != http.StatusOK {
			t.Fatal(answer, err)
		}
	}
	_, err := Unlock(t.Context(), c, "cp-1", "its disk is gone", true)
	if err == nil || !strings.Contains(err.Error(), "slot cp-0 of group cp is free") || !strings.Contains(err.Error(), "connection reset") || cluster.Holder(fakes.LeasesPath+"/cp-0") != "" {
		t.Error(err)
	}
}
