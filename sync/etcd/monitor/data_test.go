package monitor

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

func at(clusterID string, revision int64) state.DataPosition {
	return state.DataPosition{ClusterID: clusterID, Revision: revision}
}

func TestMonitor_TracksALossOfData(t *testing.T) {
	type positions = []state.DataPosition
	for name, test := range map[string]struct {
		later   positions
		journal *state.Restore
		want    string
	}{
		"it grows":                   {later: positions{at("a", 9000), at("a", 9001)}},
		"it is down":                 {later: positions{{}}},
		"it starts empty":            {later: positions{{}, at("a", 1)}, want: "fell from 9000 to 1"},
		"it loses a few writes":      {later: positions{at("a", 9010), at("a", 9005)}, want: "fell from 9010 to 9005"},
		"it founds another cluster":  {later: positions{at("b", 9500)}, want: "changed from a to b"},
		"the empty one catches up":   {later: positions{at("a", 1), at("a", 8990), at("a", 9010)}, want: "fell from 9000 to 1"},
		"it starts empty twice":      {later: positions{at("a", 300), at("a", 1)}, want: "fell from 9000 to 300"},
		"its disk returns":           {later: positions{at("a", 300), at("a", 9001)}},
		"an older disk returns":      {later: positions{at("a", 300), at("a", 8000)}, want: "fell from 9000 to 300"},
		"it rejoins its cluster":     {later: positions{at("b", 8000), at("a", 9100)}},
		"perch restores it":          {later: positions{at("a", 1), at("b", etcd.MinRevisionBump+8000)}},
		"perch undoes a restore":     {later: positions{at("b", 50)}, journal: &state.Restore{ClusterID: 0xa, IsUndo: true}},
		"a restored cluster is lost": {later: positions{at("b", 50)}, journal: &state.Restore{ClusterID: 0xa}, want: "changed from a to b"},
	} {
		t.Run(name, func(t *testing.T) {
			m := &Monitor{StateDir: t.TempDir()}
			if test.journal != nil {
				if err := state.SaveRestore(m.StateDir, *test.journal); err != nil {
					t.Fatal(err)
				}
			}
			var data state.EtcdData
			var observed state.DataPosition
			for _, next := range append(positions{at("a", 9000)}, test.later...) {
				data = m.advanceData(data, observed, next)
				observed = next
			}
			if (data.Loss != nil) != (test.want != "") || (data.Loss != nil && !strings.Contains(data.Loss.Reason, test.want)) {
				t.Errorf("loss = %+v, want %q", data.Loss, test.want)
			}
		})
	}
}

func TestMonitor_SeldomRewritesTheRecord(t *testing.T) {
	m, data := &Monitor{StateDir: t.TempDir()}, state.EtcdData{Position: at("a", 8000)}
	for revision, want := range map[int64]int64{9000: 8000, 9001: 9001} {
		if got := m.advanceData(data, data.Position, at("a", revision)).Position.Revision; got != want {
			t.Errorf("the record has revision %d at %d, want %d", got, revision, want)
		}
	}
}

func TestSelectPosition_ComparesTheEndpoints(t *testing.T) {
	survey := etcd.Survey{Endpoints: []etcd.EndpointState{{URL: "one", Position: at("a", 7)}, {URL: "unconfirmed", Position: at("a", 0)}}}
	if position, foreign := selectPosition(survey, "b"); position != at("a", 7) || len(foreign) > 0 {
		t.Errorf("one cluster has the position %v and the foreign endpoints %q", position, foreign)
	}
	survey.Endpoints = append(survey.Endpoints, etcd.EndpointState{URL: "known", Position: at("b", 9)})
	if position, foreign := selectPosition(survey, "b"); position.Revision != 0 || strings.Join(foreign, " ") != "one unconfirmed" {
		t.Errorf("two clusters have the position %v and the foreign endpoints %q", position, foreign)
	}
}
