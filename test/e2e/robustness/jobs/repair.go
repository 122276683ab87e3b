package jobs

import (
	"context"
	"fmt"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

func init() {
	register(Job{Name: "repair-by-hand", Pod: testbed.Scheduler, Steps: []Step{Before, Write}, Run: repairByHand})
}

// repairByHand follows "Repair a Pod by hand" in docs/operations.md.
func repairByHand(ctx context.Context, env Env) error {
	m := env.Machine
	e := newGoodEdit(env, testbed.Scheduler)
	commands := fmt.Sprintf("perch hold --reason repair; sed '/^  uid: /d; %s' %[2]s > /etc/edited; mv /etc/edited %[2]s", e.script, "/etc/kubernetes/manifests/"+e.pod+".yaml")
	if _, err := m.RunUntilSuccess(ctx, commands); err != nil {
		return err
	}
	if err := testbed.Await(ctx, func() error { return e.check(m, true) }); err != nil {
		return err
	}
	commit, err := env.Push(ctx, "Record the repair", e.command())
	if err != nil {
		return err
	}
	if _, err := m.RunUntilSuccess(ctx, "perch release"); err != nil {
		return err
	}
	return e.await(ctx, env, true, commit)
}
