package jobs

import (
	"context"
	"errors"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

func init() {
	register(Job{Name: "renewal", Pod: testbed.APIServer, Steps: []Step{Before, Start, Write}, Run: renewCertificates})
}

// renewCertificates does on one node what its timer would do. The agent then has to restart the Pods by itself.
func renewCertificates(ctx context.Context, env Env) error {
	m := env.Machine
	readSerial := "openssl s_client -connect " + m.IP + ":6443 < /dev/null 2> /dev/null | openssl x509 -noout -serial"
	before, err := m.RunUntilSuccess(ctx, readSerial)
	if err != nil {
		return err
	}
	err = awaitRestart(ctx, env, []*testbed.Machine{m}, []string{testbed.APIServer, testbed.ControllerManager, testbed.Scheduler}, func() error {
		_, err := m.RunUntilSuccess(ctx, "perch renew-certificates --force")
		return err
	})
	if err != nil {
		return err
	}
	after, err := m.RunUntilSuccess(ctx, readSerial)
	if err == nil && after == before {
		return errors.New("the API server still has its old certificate")
	}
	return err
}
