// Package faults holds the faults of a robustness run. Each file registers its own.
package faults

import (
	"cmp"
	"context"
	"slices"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

// Fault is something that goes wrong on one machine, or around it.
type Fault struct {
	Name string
	// Pod, if not empty, restricts the victims to the machines that run this static Pod.
	Pod string
	// Inject starts the fault, and returns a function that repairs it.
	Inject func(ctx context.Context, bed *testbed.Testbed, victim *testbed.Machine) (end func() error, err error)
}

var registry []Fault

func register(faults ...Fault) { registry = append(registry, faults...) }

// List returns all faults, ordered by name.
func List() []Fault {
	return slices.SortedFunc(slices.Values(registry), func(a, b Fault) int { return cmp.Compare(a.Name, b.Name) })
}

// runCommands runs one command on the victim now, and another at the end. A maintenance may reboot the victim in between.
func runCommands(ctx context.Context, victim *testbed.Machine, start, end string) (func() error, error) {
	run := func(commands string) error {
		return testbed.Await(ctx, func() error {
			_, err := victim.Run(ctx, commands)
			return err
		})
	}
	return func() error { return run(end) }, run(start)
}
