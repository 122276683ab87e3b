package etcd

import (
	"testing"
	"time"
)

// However many are told at one moment, and whenever that is: one begins at a time, and the next one sees what it has done.
func TestMembersThatAreToldTheSameBeginApart(t *testing.T) {
	const seenDown = timeSliceDuration - startWindow
	noon := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for members := 2; members <= 9; members++ {
		for told := noon; told.Before(noon.Add(5 * time.Minute)); told = told.Add(700 * time.Millisecond) {
			var begins []time.Time
			for member := range members {
				wait := timeSliceDelay(told, member, members)
				if wait < 0 || wait >= timeSliceDuration*time.Duration(members) {
					t.Fatalf("member %d of %d waits for %s", member, members, wait)
				}
				if again := timeSliceDelay(told.Add(wait), member, members); again != 0 {
					t.Fatalf("who has waited for %s waits for another %s", wait, again)
				}
				begins = append(begins, told.Add(wait))
			}
			for i, a := range begins {
				for _, b := range begins[:i] {
					if a.Sub(b).Abs() < seenDown {
						t.Fatalf("of %d members told at %s two begin within %s", members, told, a.Sub(b).Abs())
					}
				}
			}
		}
	}
	if wait := timeSliceDelay(noon.Add(timeSliceDuration/2), 0, 1); wait != 0 {
		t.Errorf("a member that is alone waits for %s", wait)
	}
}
