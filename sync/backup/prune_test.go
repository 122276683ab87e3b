package backup

import (
	"slices"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/backup/archive"
)

func TestSelectExpired(t *testing.T) {
	current := archive.Name{Node: "cp-1", Cluster: "3f3f3f3f", Time: time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)}
	hoursAgo := func(hours int) archive.Name {
		name := current
		name.Time = current.Time.Add(-time.Duration(hours) * time.Hour)
		return name
	}
	age := func(d time.Duration) Duration { return Duration{d} }
	// The numbers are the ages of backups in hours.
	for name, test := range map[string]struct {
		retention                    Retention
		stored, proven, failed, want []int
	}{
		"the default keeps eight":               {stored: []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, want: []int{8, 9}},
		"an age alone has no count":             {retention: Retention{Age: age(8 * time.Hour)}, stored: []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, want: []int{9}},
		"either limit removes a backup":         {retention: Retention{Count: new(5), Age: age(3 * time.Hour)}, stored: []int{0, 1, 2, 3, 4, 5}, want: []int{4, 5}},
		"a count of zero is no limit":           {retention: Retention{Count: new(0)}, stored: []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}},
		"a count of zero leaves the age":        {retention: Retention{Count: new(0), Age: age(3 * time.Hour)}, stored: []int{0, 1, 2, 3, 4}, want: []int{4}},
		"a clock that jumps leaves three":       {retention: Retention{Age: age(720 * time.Hour)}, stored: []int{0, 9000, 9006, 9012}, want: []int{9012}},
		"the newest one stays":                  {retention: Retention{Count: new(1), Age: age(time.Nanosecond)}, stored: []int{0, 1}, want: []int{1}},
		"the newest proven one stays":           {retention: Retention{Count: new(1), Age: age(time.Hour)}, stored: []int{0, 1, 2, 3}, proven: []int{3, 2}, want: []int{1, 3}},
		"a proven one that is absent is no use": {retention: Retention{Count: new(1)}, stored: []int{0, 2, 3}, proven: []int{3, 1}, want: []int{2}},
		"failed ones have the same count":       {retention: Retention{Count: new(2)}, stored: []int{0, 1, 2, 3, 4}, failed: []int{1, 2, 3}, proven: []int{4}, want: []int{2, 3}},
		"failed ones have the same age":         {retention: Retention{Age: age(time.Hour)}, stored: []int{0, 2, 3, 4, 5}, failed: []int{2, 3, 4, 5}, want: []int{4, 5}},
		"failed ones displace no usable one":    {retention: Retention{Count: new(2)}, stored: []int{0, 1, 2, 3, 4}, failed: []int{1, 2}, want: []int{2, 4}},
		"a wrong clock displaces nothing":       {retention: Retention{Count: new(2)}, stored: []int{-900, -800, 0, 1, 2}, want: []int{2}},
	} {
		t.Run(name, func(t *testing.T) {
			var entries []Entry
			for _, hours := range test.stored {
				id := hoursAgo(hours)
				otherNode, otherCluster := id, id
				otherNode.Node = "cp-10"
				otherCluster.Cluster = "00000000"
				for _, id := range []archive.Name{otherNode, otherCluster, id} {
					entries = append(entries, Entry{Time: id.Time, id: id, IsProven: slices.Contains(test.proven, hours), HasFailed: slices.Contains(test.failed, hours)})
				}
			}
			expired := selectExpired(entries, test.retention, current)
			if !slices.EqualFunc(expired, test.want, func(entry Entry, hours int) bool { return entry.id == hoursAgo(hours) }) {
				t.Errorf("expired = %v, want the ages %v", expired, test.want)
			}
		})
	}
}
