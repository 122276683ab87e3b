package jobs

import (
	"context"
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

// harmfulEdit passes every check, but makes etcd refuse large objects.
var harmfulEdit = newFlagEdit(testbed.Etcd, "--max-request-bytes=262144")

func init() {
	register(Job{Name: "harmful-commit", Pod: testbed.Etcd, Steps: []Step{Before, Write}, Prepare: confirmHarmfulCommit, Run: revertHarmfulCommit})
}

func confirmHarmfulCommit(ctx context.Context, env Env) error {
	commit, err := env.Push(ctx, "Limit the requests to etcd", harmfulEdit.command())
	if err != nil {
		return err
	}
	if err := harmfulEdit.await(ctx, env, true, commit); err != nil {
		return err
	}
	return testbed.Await(ctx, func() error {
		if result := fmt.Sprint(createLargeObject(ctx, env)); !strings.Contains(result, "too large") {
			return fmt.Errorf("got the error %s for a large object, want a refusal by etcd", result)
		}
		return nil
	})
}

func revertHarmfulCommit(ctx context.Context, env Env) error {
	revert, err := env.Commit(ctx, "git revert --no-edit HEAD")
	if err != nil {
		return err
	}
	if err := harmfulEdit.await(ctx, env, false, revert); err != nil {
		return err
	}
	return testbed.Await(ctx, func() error { return createLargeObject(ctx, env) })
}

func createLargeObject(ctx context.Context, env Env) error {
	_, err := env.RunInClone(ctx, fmt.Sprintf("seq 70000 | kubectl create configmap large-%d --from-file=numbers=/dev/stdin --request-timeout=20s", env.NextSerial()))
	return err
}
