// Package maintenance removes and defragments etcd members at an operator's command.
package maintenance

import (
	"fmt"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/etcd"
)

// Operator is the person who runs a command.
type Operator interface {
	// Show displays one fact of a plan.
	Show(label, text string)
	// Say reports progress.
	Say(format string, args ...any)
	// Confirm returns an error unless the operator agrees to the plan.
	Confirm(question string) error
}

// Cluster is the etcd cluster of this node's member. Its methods return a *control.ConflictError if they refuse.
type Cluster struct {
	Etcd     *etcd.Client
	Member   render.Manifest
	Operator Operator
	IsDryRun bool
}

// confirm reports whether to carry out the plan that has been shown.
func (c Cluster) confirm(question string) (bool, error) {
	if c.IsDryRun {
		c.Operator.Say("This was a dry run, and nothing was changed.")
		return false, nil
	}
	err := c.Operator.Confirm(question)
	return err == nil, err
}

func refuse(format string, args ...any) error {
	return &control.ConflictError{Reason: fmt.Sprintf(format, args...)}
}
