// Package jobs holds the everyday work of an operator. Each file registers its own jobs. A job takes only documented steps, repeats
// those that a fault has interrupted, and then checks its result on the machines, not in perch's status.
package jobs

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
	"github.com/perch-gitops/perch/test/e2e/robustness/traffic"
)

// Step is a moment of a job that can be seen from outside.
type Step string

// These are the steps at which a fault can begin.
const (
	// Before lets the job begin during the fault.
	Before Step = "before"
	Start  Step = "start"
	// Rehearsal is the first temporary Pod, which may also belong to a drill.
	Rehearsal Step = "rehearsal"
	// Write is the first replaced manifest.
	Write Step = "write"
	// NextWrite is the second one. It belongs to a rollback, to the next Pod, or to the next node.
	NextWrite Step = "next-write"
)

// Job is one task of an operator.
type Job struct {
	Name string
	// Pod is a static Pod that the job's machine runs.
	Pod string
	// Steps lists the steps that the job takes in every shape.
	Steps []Step
	// IsBad is true if the job pushes a mistake, during which clients may fail.
	IsBad bool
	// Prepare, if not nil, runs before the fault can begin.
	Prepare func(ctx context.Context, env Env) error
	Run     func(ctx context.Context, env Env) error
}

// Env is where a job runs.
type Env struct {
	*testbed.Testbed
	Recorder *traffic.Recorder
	// Machine is the one on which the operator works, if the job needs one.
	Machine *testbed.Machine
}

var registry []Job

func register(job Job) { registry = append(registry, job) }

// List returns all jobs, ordered by name.
func List() []Job {
	return slices.SortedFunc(slices.Values(registry), func(a, b Job) int { return cmp.Compare(a.Name, b.Name) })
}

// awaitAll waits until a check passes on all of some machines.
func awaitAll(ctx context.Context, machines []*testbed.Machine, check func(*testbed.Machine) error) error {
	return testbed.Await(ctx, func() (err error) {
		for _, m := range machines {
			err = errors.Join(err, check(m))
		}
		return err
	})
}
