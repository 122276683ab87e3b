package jobs

import (
	"context"
	"fmt"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

func init() {
	register(Job{Name: "defragmentation", Pod: testbed.Etcd, Steps: []Step{Before, Start}, Run: defragment})
}

// defragment expects a new database file on every member.
func defragment(ctx context.Context, env Env) error {
	const readCreationTime = "stat -c %w /var/lib/etcd/member/snap/db"
	members := env.FindMachines(testbed.Etcd)
	before := map[*testbed.Machine]string{}
	err := awaitAll(ctx, members, func(m *testbed.Machine) (err error) {
		before[m], err = m.Host.Shell(ctx, readCreationTime) // A disk can be read without power.
		return err
	})
	if err != nil {
		return err
	}
	if _, err := env.Machine.RunUntilSuccess(ctx, "perch etcd defrag --all --yes"); err != nil {
		return err
	}
	for _, m := range members {
		if after, err := m.Host.Shell(ctx, readCreationTime); err != nil || after == before[m] {
			return fmt.Errorf("the database of %s was created at %s, want a new one: %w", m.Name, after, err)
		}
	}
	return nil
}
