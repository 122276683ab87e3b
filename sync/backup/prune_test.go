package backup

import (
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/state"
)

func TestSelectExpired(t *testing.T) {
	current := archive.Name{Node: "cp-1", Cluster: "3f3f3f3f", Time: time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)}
	hoursAgo := func(hours int) archive.Name {
		name := current
		name.Time = current.Time.Add(-time.Duration(hours) * time.Hour)
		return name
	}
	age := func(d time.Duration) metav1.Duration { return metav1.Duration{Duration: d} }
	// The numbers are the ages of backups in hours.
	for name, test := range map[string]struct {
		retention            Retention
		stored, proven, want []int
	}{
		"the default keeps eight":               {stored: []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, want: []int{8, 9}},
		"an age alone has no count":             {retention: Retention{Age: age(8 * time.Hour)}, stored: []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, want: []int{9}},
		"either limit removes a backup":         {retention: Retention{Count: 3, Age: age(time.Hour)}, stored: []int{0, 1, 2, 3}, want: []int{2, 3}},
		"the newest one stays":                  {retention: Retention{Age: age(time.Nanosecond)}, stored: []int{0, 1}, want: []int{1}},
		"the newest proven one stays":           {retention: Retention{Count: 1, Age: age(time.Hour)}, stored: []int{0, 1, 2, 3}, proven: []int{3, 2}, want: []int{1, 3}},
		"a proven one that is absent is no use": {retention: Retention{Count: 1}, stored: []int{0, 2, 3}, proven: []int{3, 1}, want: []int{2}},
		"a wrong clock displaces nothing":       {retention: Retention{Count: 2}, stored: []int{-900, -800, 0, 1, 2}, want: []int{2}},
	} {
		t.Run(name, func(t *testing.T) {
			var entries []Entry
			for _, hours := range test.stored {
				id := hoursAgo(hours)
				otherNode, otherCluster := id, id
				otherNode.Node = "cp-10"
				otherCluster.Cluster = "00000000"
				for _, id := range []archive.Name{otherNode, otherCluster, id} {
					entries = append(entries, Entry{Time: id.Time, id: id})
				}
			}
			var proven []state.Drill
			for _, hours := range test.proven {
				proven = append(proven, state.Drill{Backup: hoursAgo(hours).String()})
			}
			expired := selectExpired(entries, test.retention, current, proven)
			if !slices.EqualFunc(expired, test.want, func(entry Entry, hours int) bool { return entry.id == hoursAgo(hours) }) {
				t.Errorf("expired = %v, want the ages %v", expired, test.want)
			}
		})
	}
}
