package checks

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
	"github.com/perch-gitops/perch/test/e2e/robustness/traffic"
)

// maxUnnoticedOutage is how long the verdict may stay "Well" during an outage.
const maxUnnoticedOutage = 2 * time.Minute

// lingeringWarnings are the kinds that describe a past change for 30 minutes (docs/monitoring.md, "Warnings").
var lingeringWarnings = []string{"rehearsal", "admission"}

// CheckVerdicts returns an error if a verdict since a time was "Well" after two minutes without writes, or without the etcd member
// or the API server of a Node. The verdict does not cover other machines.
func CheckVerdicts(h traffic.History, since time.Time, nodes []string) error {
	for _, verdict := range h.Verdicts {
		if verdict.Time.Before(since) || verdict.State != "Well" {
			continue
		}
		for _, service := range slices.Concat(h.ListServices(traffic.Endpoint), h.ListServices(traffic.Member), h.ListServices(traffic.LocalAPIServer)) {
			isCovered := service.Machine == "" || slices.Contains(nodes, service.Machine)
			if outage := verdict.Time.Sub(h.FindLastSuccess(service, verdict.Time)); isCovered && outage > maxUnnoticedOutage {
				return fmt.Errorf("at %s, the verdict was Well, although %s had been down for %.0f s", verdict.Time.Format(timeFormat), service, outage.Seconds())
			}
		}
	}
	return nil
}

// CheckWarnings returns an error for each warning of a machine that should have ended with its cause.
func CheckWarnings(machine string, warnings []testbed.Warning) error {
	var errs []error
	for _, w := range warnings {
		if !slices.Contains(lingeringWarnings, w.Kind) {
			errs = append(errs, fmt.Errorf("%s still has a warning of the kind %s: %s", machine, w.Kind, w.Message))
		}
	}
	return errors.Join(errs...)
}
