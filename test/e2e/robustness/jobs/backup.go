package jobs

import (
	"context"
	"fmt"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

func init() {
	register(Job{Name: "backup", Pod: testbed.APIServer, Steps: []Step{Before, Start, Rehearsal}, Run: backUp})
}

// backUp takes and drills a backup, which must have the last write that was acknowledged before.
func backUp(ctx context.Context, env Env) error {
	writes := env.Recorder.History().Writes
	last := writes[len(writes)-1]
	if _, err := env.Machine.RunUntilSuccess(ctx, "perch etcd backup && perch etcd verify"); err != nil {
		return err
	}
	const search = `zstd -dc "$(ls %s/backups/*.tar.zst | tail -n 1)" | tar -xO snapshot.db | grep -c -a /registry/%s/kube-public/%s`
	return testbed.Await(ctx, func() error {
		_, err := env.Machine.Run(ctx, fmt.Sprintf(search, testbed.StateDir, last.Resource, last.Name))
		return err
	})
}
