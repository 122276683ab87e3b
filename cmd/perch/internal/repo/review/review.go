// Package review checks a fleet repository as its nodes would, without access to them.
//
// An Engine renders a revision for a list of targets. A target is a node of the inventory or, if no such node uses an
// overlay, that overlay on its own. Compare then runs one list of checks on the result, and on the change from an earlier
// revision. No check depends on how the targets were chosen, so a repository gets the same verdict with and without an
// inventory. To add a check, add a function to the list in checks.go.
//
// Problems in the repository are part of a result. An error is returned only for other failures.
package review

import (
	"context"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/container"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/inventory"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// Options configures an Engine. The zero value checks the nodes that the fleet file lists.
type Options struct {
	// InventoryFile lists the nodes to check instead of those in the fleet file.
	InventoryFile string
	// IncludeOmittedNodes adds the nodes that the fleet file lists and InventoryFile does not.
	IncludeOmittedNodes bool
	// RequireInventory causes ErrNoInventory if no nodes are listed.
	RequireInventory bool
	// OverlaysOnly checks each overlay on its own, even if nodes are listed.
	OverlaysOnly bool
	// NodeName is the node name with which an overlay is rendered on its own. It may be empty.
	NodeName string
	// Samples stands in for node.vars of the agent configurations.
	Samples nodeselect.Vars
	// KubeletVersion is the version of the oldest kubelet that must accept the Pods. It may be empty.
	KubeletVersion string
	// Containers, if not nil, lets the changed components test their arguments in their images.
	Containers *container.Engine
	// OnlyNewAdvice omits the advice that already applies to the earlier revision.
	OnlyNewAdvice bool
	// MarkKnownAdvice keeps that advice, and sets its IsKnown field.
	MarkKnownAdvice bool
	// RejectNewCredentials makes a credential in a new or changed file of a ConfigMap an error instead of a warning.
	RejectNewCredentials bool
	// OnProgress is called after each target has been rendered. It may be nil.
	OnProgress func(done, total int)
}

// Engine renders and checks revisions. It builds an overlay only once, however many revisions contain it, so one Engine
// should be used for a series of commits. It is not safe for concurrent use.
type Engine struct {
	options   Options
	inventory inventory.Inventory
	builds    *render.Batch
}

// NewEngine returns an Engine, after it has read the inventory file.
func NewEngine(o Options) (*Engine, error) {
	e := &Engine{options: o, builds: render.NewBatch(nil)}
	if o.InventoryFile == "" {
		return e, nil
	}
	var err error
	e.inventory, err = inventory.Load(o.InventoryFile)
	return e, err
}

// Review checks the revision after, and the change to it from before, which may be nil. If barriers divide that change
// into steps, it checks each of them.
func (e *Engine) Review(ctx context.Context, before *Revision, after Revision) (Report, error) {
	old, next, err := e.renderRevisions(ctx, before, after)
	if err != nil {
		return Report{}, err
	}
	if err := readAgentSections(ctx, old, next); err != nil {
		return Report{}, err
	}
	var unblocked []Unblocked
	if old != nil {
		if old, unblocked, err = e.findUnblocked(ctx, old, next); err != nil {
			return Report{}, err
		}
	}
	report, err := e.reviewChange(ctx, old, next)
	if err == nil && old != nil {
		report.reportUnblocked(unblocked)
		err = e.excuseUnpromotedChanges(ctx, old, next, &report)
	}
	if err == nil {
		err = e.reviewCredentials(ctx, old, next, &report)
	}
	if err == nil && e.options.Containers != nil {
		err = e.reviewArguments(ctx, old, next, &report)
	}
	return report, err
}

// reviewChange checks next, and each step from old, which may be nil.
func (e *Engine) reviewChange(ctx context.Context, old, next *Fleet) (report Report, err error) {
	if old != nil {
		if old.hasStalledKeys, err = e.revertsStalledKeys(ctx, old, next); err != nil {
			return Report{}, err
		}
	}
	report, err = Compare(old, next)
	if err == nil && old != nil {
		err = e.reviewSteps(ctx, old, next, &report)
	}
	return report, err
}

// Render renders a revision for its targets, without checking the result.
func (e *Engine) Render(ctx context.Context, revision Revision) (*Fleet, error) {
	_, fleet, err := e.renderRevisions(ctx, nil, revision)
	return fleet, err
}

// renderLike renders a revision for the targets of a later one.
func (e *Engine) renderLike(ctx context.Context, revision Revision, later *Fleet) (*Fleet, error) {
	fleet, err := e.openFleet(revision)
	if err != nil {
		return nil, err
	}
	fleet.selection = later.selection
	for _, target := range later.selection.targets {
		if err := fleet.addResult(ctx, target, fleet.predates(target, later)); err != nil {
			return nil, revision.wrapError(err)
		}
	}
	return fleet, nil
}

// renderRevisions renders both revisions for the targets of the later one. If before is nil, so is old.
func (e *Engine) renderRevisions(ctx context.Context, before *Revision, after Revision) (old, next *Fleet, err error) {
	if next, err = e.openFleet(after); err != nil {
		return nil, nil, err
	}
	fleets := []*Fleet{next}
	if before != nil {
		if old, err = e.openFleet(*before); err != nil {
			return nil, nil, err
		}
		fleets = append(fleets, old)
	}
	selected, err := e.selectTargets(ctx, old, next)
	if err != nil {
		return nil, nil, err
	}
	done := 0
	for _, fleet := range fleets {
		fleet.selection = selected
		for _, target := range selected.targets {
			if err := fleet.addResult(ctx, target, fleet == old && old.predates(target, next)); err != nil {
				return nil, nil, fleet.revision.wrapError(err)
			}
			done++
			if e.options.OnProgress != nil {
				e.options.OnProgress(done, len(fleets)*len(selected.targets))
			}
		}
	}
	return old, next, nil
}
