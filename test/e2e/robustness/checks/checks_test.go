package checks

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
	"github.com/perch-gitops/perch/test/e2e/robustness/traffic"
)

var epoch = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

func at(second int) time.Time { return epoch.Add(time.Duration(second) * time.Second) }

// outage holds the first and the last second in which a service does not work.
type outage [2]int

// newHistory returns 20 minutes in which a service of each machine works every second, except in its outages.
func newHistory(kind traffic.ServiceKind, machines map[string][]outage) traffic.History {
	h := traffic.History{Successes: map[traffic.Service][]time.Time{}}
	for machine, outages := range machines {
		service := traffic.Service{Machine: machine, Kind: kind}
		for second := range 1200 {
			if !slices.ContainsFunc(outages, func(o outage) bool { return o[0] <= second && second <= o[1] }) {
				h.Successes[service] = append(h.Successes[service], at(second))
			}
		}
	}
	return h
}

func assertError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("got the error %v, want %q", err, want)
	}
}

func TestCheckWrites_FindsLostAndChangedObjects(t *testing.T) {
	first, second := traffic.Write{Resource: "secrets", Name: "a", Value: "1"}, traffic.Write{Resource: "secrets", Name: "b", Value: "2"}
	changed := traffic.Write{Resource: "secrets", Name: "b", Value: "3"}
	for name, test := range map[string]struct {
		acknowledged, found []traffic.Write
		want                string
	}{
		"an unacknowledged write may exist": {[]traffic.Write{first}, []traffic.Write{first, second}, ""},
		"a missing write is lost":           {[]traffic.Write{first, second}, []traffic.Write{first}, "lacks 1 of 2 acknowledged writes, such as secrets/b"},
		"a changed write is lost":           {[]traffic.Write{second}, []traffic.Write{changed}, "lacks 1 of 1"},
		"a run without writes proves none":  {nil, nil, "no write"},
	} {
		t.Run(name, func(t *testing.T) { assertError(t, CheckWrites("cp-1", test.acknowledged, test.found), test.want) })
	}
}

func TestCheckStops_ProtectsTheQuorumAndTheLastAPIServer(t *testing.T) {
	const stopTime = 1000
	type machines = map[string][]outage
	down := []outage{{900, 1100}}
	for name, test := range map[string]struct {
		kind       traffic.ServiceKind
		machines   machines
		isRollback bool
		// otherStop is the second at which perch has stopped b, or 0.
		otherStop int
		want      string
	}{
		"one of three members may stop":            {kind: traffic.Member, machines: machines{"a": nil, "b": nil, "c": nil}},
		"one of the last two members may not":      {kind: traffic.Member, machines: machines{"a": nil, "b": down, "c": nil}, want: "needed without the etcd member of b"},
		"a rollback may not stop it either":        {kind: traffic.Member, machines: machines{"a": nil, "b": down, "c": nil}, isRollback: true, want: "quorum"},
		"a member that does not work may stop":     {kind: traffic.Member, machines: machines{"a": down, "b": down, "c": nil}},
		"the only member may stop":                 {kind: traffic.Member, machines: machines{"a": nil}},
		"a fault may strike just before the stop":  {kind: traffic.Member, machines: machines{"a": nil, "b": {{998, 1100}}, "c": nil}},
		"two members may not stop at once":         {kind: traffic.Member, machines: machines{"a": nil, "b": {{1001, 1010}}, "c": nil}, otherStop: 999, want: "quorum"},
		"a member may follow one that is back":     {kind: traffic.Member, machines: machines{"a": nil, "b": {{997, 998}}, "c": nil}, otherStop: 996},
		"one of the last two API servers may stop": {kind: traffic.APIServer, machines: machines{"a": nil, "b": down, "c": nil}},
		"the last API server may not":              {kind: traffic.APIServer, machines: machines{"a": nil, "b": down}, want: "the last working one"},
		"a rollback does not wait for its peers":   {kind: traffic.APIServer, machines: machines{"a": nil, "b": down}, isRollback: true},
		"a change waits for only ten minutes":      {kind: traffic.APIServer, machines: machines{"a": nil, "b": {{300, 1100}}}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(test.kind, test.machines)
			if test.otherStop > 0 {
				h.Stops = append(h.Stops, traffic.Stop{Service: traffic.Service{Machine: "b", Kind: test.kind}, Time: at(test.otherStop)})
			}
			h.Stops = append(h.Stops, traffic.Stop{Service: traffic.Service{Machine: "a", Kind: test.kind}, Time: at(stopTime), IsRollback: test.isRollback})
			assertError(t, CheckStops(h, epoch), test.want)
			assertError(t, CheckStops(h, at(stopTime+1)), "")
		})
	}
}

func TestCheckVerdicts_AllowsTwoMinutes(t *testing.T) {
	for name, test := range map[string]struct {
		kind           traffic.ServiceKind
		machine, state string
		second         int
		want           string
	}{
		"an early verdict may be Well":          {traffic.Endpoint, "", "Well", 215, ""},
		"a late one may not":                    {traffic.Endpoint, "", "Well", 225, "the endpoint had been down for 126 s"},
		"another verdict passes":                {traffic.Endpoint, "", "NeedsAttention", 225, ""},
		"it may be Well after the outage":       {traffic.Endpoint, "", "Well", 305, ""},
		"the member of a Node counts":           {traffic.Member, "cp-1", "Well", 225, "the etcd member of cp-1"},
		"the member of another machine doesn't": {traffic.Member, "etcd-1", "Well", 225, ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(test.kind, map[string][]outage{test.machine: {{100, 300}}})
			h.Verdicts = []traffic.Verdict{{Time: at(test.second), State: test.state}}
			assertError(t, CheckVerdicts(h, epoch, []string{"cp-1"}), test.want)
		})
	}
}

func TestCheckWarnings_AllowsOnlyThoseThatLinger(t *testing.T) {
	assertError(t, CheckWarnings("cp-1", []testbed.Warning{{Kind: "rehearsal"}, {Kind: "admission"}}), "")
	assertError(t, CheckWarnings("cp-1", []testbed.Warning{{Kind: "pod", Message: "Pod etcd is failing"}}), "Pod etcd is failing")
}

func TestCheckClients_ExcusesOnlyTheFault(t *testing.T) {
	const want = "writes kept failing"
	for name, test := range map[string]struct {
		failures []outage
		faultEnd int
		want     string
	}{
		"a long series before the fault fails": {[]outage{{100, 130}}, 520, want},
		"short ones pass":                      {[]outage{{100, 115}, {125, 140}}, 520, ""},
		"one from an earlier pair passes":      {[]outage{{0, 50}}, 520, ""},
		"the cluster may recover":              {[]outage{{500, 620}}, 520, ""},
		"but not for minutes":                  {[]outage{{500, 700}}, 520, want},
		"unless the fault has lasted as long":  {[]outage{{500, 1000}}, 800, ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(traffic.APIServer, map[string][]outage{"a": nil, "b": nil})
			for _, o := range test.failures {
				for second := o[0]; second <= o[1]; second += 2 { // The writes in between succeed.
					h.FailedWrites = append(h.FailedWrites, at(second))
				}
			}
			fault := Period{at(500), at(test.faultEnd)}
			assertError(t, CheckClients(h, at(60), fault), test.want)
			delete(h.Successes, traffic.Service{Machine: "b", Kind: traffic.APIServer})
			assertError(t, CheckClients(h, at(60), fault), "")
		})
	}
}

func TestCheckBlocks_AllowsOnlyASuspicionAfterALongFault(t *testing.T) {
	short, long := Period{at(0), at(30)}, Period{at(0), at(150)}
	suspicion := []testbed.WrongBlock{{Reason: "cp-1", IsSuspicion: true}}
	assertError(t, CheckBlocks(suspicion, long), "")
	assertError(t, CheckBlocks(suspicion, short), "blocked on cp-1")
	assertError(t, CheckBlocks([]testbed.WrongBlock{{Reason: "cp-1"}}, long), "blocked on cp-1")
}
