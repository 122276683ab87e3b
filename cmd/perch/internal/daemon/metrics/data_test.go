package metrics

import (
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestMetrics_RaiseNoFalseAlertWithAnExternalEtcd(t *testing.T) {
	newDrill := func(lacksOnlyServer bool) *state.Backups {
		return &state.Backups{Drill: &state.Drill{Time: time.Unix(7, 0), Verdict: "Inconclusive", LacksOnlyServer: lacksOnlyServer}}
	}
	for name, test := range map[string]struct {
		backups *state.Backups
		want    string
	}{
		"another tool takes the backups": {nil, "perch_etcd_size_bytes 0"},
		"this node takes them":           {&state.Backups{}, "perch_etcd_size_bytes 5"},
		"a drill lacks only the keys":    {newDrill(true), "perch_backup_drill_timestamp_seconds 7"},
		"a drill lacks more":             {newDrill(false), "perch_backup_drill_timestamp_seconds 0"},
	} {
		t.Run(name, func(t *testing.T) {
			m := New("v1")
			m.Publish(status.Node{Backups: test.backups}, false)
			m.SetEtcd(&state.EtcdObservation{IsExternal: true, EtcdUsage: state.EtcdUsage{SizeBytes: 5}})
			var text strings.Builder
			if err := m.WriteText(&text); err != nil || !strings.Contains(text.String(), test.want+"\n") {
				t.Errorf("the metrics lack %q: %v", test.want, err)
			}
		})
	}
}
