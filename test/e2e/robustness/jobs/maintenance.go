package jobs

import (
	"context"
	"errors"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
	"github.com/perch-gitops/perch/test/e2e/robustness/timeline"
)

func init() {
	register(Job{Name: "maintenance", Pod: testbed.APIServer, Steps: []Step{Before, Start}, Run: reboot})
}

// reboot follows "Reboot a node" in docs/operations.md.
func reboot(ctx context.Context, env Env) error {
	m := env.Machine
	return awaitRestart(ctx, env, []*testbed.Machine{m}, m.Pods(), func() error {
		if _, err := m.RunUntilSuccess(ctx, `perch hold --slot --reason "kernel update"`); err != nil {
			return err
		}
		env.Recorder.RecordMaintenance(m)
		env.Timeline.Add(timeline.Job, "%s reboots", m.Name)
		if err := errors.Join(m.PowerOff(ctx), m.PowerOn(ctx)); err != nil {
			return err
		}
		_, err := m.RunUntilSuccess(ctx, "perch release --wait")
		return err
	})
}
