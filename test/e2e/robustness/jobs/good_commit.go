package jobs

import (
	"context"
	"fmt"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

// shortNames holds the name of each static Pod in the names of jobs.
var shortNames = map[string]string{
	testbed.Etcd:              "etcd",
	testbed.APIServer:         "apiserver",
	testbed.ControllerManager: "controller-manager",
	testbed.Scheduler:         "scheduler",
	testbed.HAProxy:           "load-balancer",
}

func init() {
	for pod, name := range shortNames {
		register(Job{Name: "good-" + name, Pod: pod, Steps: []Step{Before, Rehearsal, Write}, Run: func(ctx context.Context, env Env) error {
			return pushGoodCommit(ctx, env, pod)
		}})
	}
}

// newGoodEdit returns an edit that restarts a Pod, and that no client notices otherwise.
func newGoodEdit(env Env, pod string) edit {
	value := 1000 + env.NextSerial()
	switch pod {
	case testbed.Etcd:
		return newFlagEdit(pod, fmt.Sprintf("--max-txn-ops=%d", value))
	case testbed.HAProxy:
		e := newHAProxyEdit("timeout client .*", fmt.Sprintf("timeout client %dm", value))
		e.files = "*/haproxy.cfg" // This includes the proxy of the workers.
		return e
	}
	return newFlagEdit(pod, fmt.Sprintf("--http2-max-streams-per-connection=%d", value))
}

func pushGoodCommit(ctx context.Context, env Env, pod string) error {
	e := newGoodEdit(env, pod)
	commit, err := env.Push(ctx, "Tune "+pod, e.command())
	if err != nil {
		return err
	}
	return e.await(ctx, env, true, commit)
}
