package faults_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/faults"
)

func TestSet_ListsOnlyLastingFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var set faults.Set
		fault := faults.Fault{Summary: "no delivery", Delay: 90 * time.Second}
		// Each step takes a minute, and an empty result is a success.
		for i, step := range []struct{ result, want string }{{"a", ""}, {"", ""}, {"b", ""}, {"c", "c"}, {"d", "c"}, {"", ""}} {
			var err error
			if step.result != "" {
				err = errors.New(step.result)
			}
			set.Record(fault, err)
			time.Sleep(time.Minute)
			got := ""
			for _, active := range set.List() {
				got += active.Cause.Error()
			}
			if got != step.want {
				t.Errorf("after step %d, the cause is %q, want %q", i, got, step.want)
			}
		}
	})
}
