package jobs

import (
	"context"
	"fmt"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

func init() {
	register(Job{Name: "restart", Pod: testbed.Etcd, Steps: []Step{Before, Write}, Run: restartEtcd})
}

// restartEtcd requests the restart on all machines at once, as the manual allows.
func restartEtcd(ctx context.Context, env Env) error {
	machines := env.FindMachines(testbed.Etcd)
	return awaitRestart(ctx, env, machines, []string{testbed.Etcd}, func() error {
		for _, m := range machines {
			if _, err := m.RunUntilSuccess(ctx, "perch restart --pod etcd --reason robustness"); err != nil {
				return err
			}
		}
		return nil
	})
}

// awaitRestart runs a function, and waits until some Pods of some machines have new containers and all machines are idle.
func awaitRestart(ctx context.Context, env Env, machines []*testbed.Machine, pods []string, cause func() error) error {
	before := map[*testbed.Machine]map[string]testbed.Container{}
	err := awaitAll(ctx, machines, func(m *testbed.Machine) (err error) {
		before[m], err = m.ListContainers(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if err := cause(); err != nil {
		return err
	}
	err = awaitAll(ctx, machines, func(m *testbed.Machine) error {
		after, err := m.ListContainers(ctx)
		for _, pod := range pods {
			if err == nil && (after[pod].ID == "" || after[pod] == before[m][pod]) {
				return fmt.Errorf("%s has not restarted on %s", pod, m.Name)
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	return env.AwaitIdle(ctx)
}
