package jobs

import (
	"context"
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

func init() {
	register(Job{Name: "key-rotation", Pod: testbed.APIServer, Steps: []Step{Rehearsal, Write}, Prepare: addKey, Run: useKey})
}

// addKey takes the first of the two steps of a rotation, after it has enabled encryption if need be.
func addKey(ctx context.Context, env Env) error {
	if _, err := env.RunInClone(ctx, "git grep -q encryption-provider-config"); err != nil {
		step, err := commitNextStep(ctx, env, "perch encryption enable")
		if err != nil {
			return err
		}
		if err := env.AwaitRollout(ctx, step.commit); err != nil {
			return err
		}
		if _, err := commitNextStep(ctx, env, "perch encryption enable"); err != nil { // This commit rolls out with the next one.
			return err
		}
	}
	step, err := commitNextStep(ctx, env, "perch encryption rotate")
	if err != nil {
		return err
	}
	return env.AwaitRollout(ctx, step.commit)
}

// useKey takes the second step, during which API servers write Secrets that the others must be able to read.
func useKey(ctx context.Context, env Env) error {
	step, err := commitNextStep(ctx, env, "perch encryption rotate")
	if err != nil {
		return err
	}
	if err := env.AwaitRollout(ctx, step.commit); err != nil {
		return err
	}
	err = testbed.Await(ctx, func() error {
		_, err := env.RunInClone(ctx, step.Rewrite)
		return err
	})
	if err != nil {
		return err
	}
	member := env.FindMachines(testbed.Etcd)[0]
	output, err := member.RunUntilSuccess(ctx, etcdctl(member)+` get --prefix /registry/secrets/ | grep -a -A 1 '^/registry/secrets/' | grep -a -v -e '^/registry/' -e '^--$' | cut -d : -f 5 | sort -u`)
	if keys := strings.Fields(output); err == nil && (len(keys) != 1 || keys[0] != step.Keys[0]) {
		return fmt.Errorf("etcd has Secrets with the keys %.200q, want only %s", keys, step.Keys[0])
	}
	return err
}

// etcdctl returns the command that reaches the member of a machine.
func etcdctl(m *testbed.Machine) string {
	const dir = "/etc/kubernetes/pki/etcd/"
	return fmt.Sprintf("ETCDCTL_API=3 etcdctl --endpoints https://%s:2379 --cacert %sca.crt --cert %[2]shealthcheck-client.crt --key %[2]shealthcheck-client.key", m.IP, dir)
}
