package faults

import (
	"context"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

func init() { register(Fault{Name: "power-cut", Inject: cutPower}) }

func cutPower(ctx context.Context, _ *testbed.Testbed, victim *testbed.Machine) (func() error, error) {
	return func() error { return victim.PowerOn(ctx) }, victim.PowerOff(ctx)
}
