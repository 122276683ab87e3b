// Package upgrade plans an upgrade of etcd and Kubernetes as a series of commits, and edits a fleet repository for the
// first of them.
//
// The plan is derived from the rendered manifests alone, so it needs no stored state: once a step is committed, the next
// plan starts with the following step.
//
// The package does not interpret kustomize. It proposes small text edits, renders the repository with each, and keeps
// only those that make an intended change and no other. This preserves comments and formatting, and works wherever a
// value comes from: a manifest, a patch, an images entry or a node variable.
package upgrade

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// Options describes the requested upgrade.
type Options struct {
	// Kubernetes and Etcd are the target releases. A zero value leaves those components unchanged.
	Kubernetes, Etcd Release
	// Via holds the releases to use for the minor versions on the way to the targets.
	Via []Release
	// NoEmulation makes each minor upgrade of Kubernetes final at once.
	NoEmulation bool
	// NoFastRestarts keeps the steps from enabling the component for fast restarts.
	NoFastRestarts bool
	// Record plans a single step for releases that another tool has installed.
	Record bool
	// Images holds, by component, the whole images to record instead of those that the old images suggest.
	Images map[string]string
	// APIServersFirst determines whether API servers change in steps of their own. If it is nil, they do unless all
	// their clients are known to use the API server of their own node.
	APIServersFirst *bool
	// Shared holds the files that must not be edited.
	Shared SharedFiles
}

// Fleet is a rendered repository.
type Fleet struct {
	// Sets holds the manifests by a description of their recipient, such as "node cp-1" or "overlay base".
	Sets      map[string]render.Manifests
	Overrides []nodeselect.Override

	// isOmitted holds the recipients that the inventory file does not cover. Their manifests must not change.
	isOmitted map[string]bool
	rendered  *review.Fleet
}

// onlyOmitted returns a fleet that consists of the omitted recipients.
func (f Fleet) onlyOmitted() Fleet {
	sets := maps.Clone(f.Sets)
	maps.DeleteFunc(sets, func(recipient string, _ render.Manifests) bool { return !f.isOmitted[recipient] })
	return Fleet{Sets: sets}
}

func (f Fleet) describeRecipient(recipient string) string {
	if f.isOmitted[recipient] {
		return recipient + ", which the inventory does not cover,"
	}
	return recipient
}

// Renderer renders a repository. It must read all files of the repository through tree.
type Renderer func(ctx context.Context, tree fs.FS) (Fleet, error)

// Plan holds the remaining steps of an upgrade, and the edits for the first of them.
type Plan struct {
	Steps []Step
	// Edits is empty if there are no steps, or if the first step has a problem.
	Edits Edits
	// NewInputs lists the files that affect a Pod only after those edits. Git may not have them yet.
	NewInputs []string
	Warnings  []string
	// Kubeadm is the part that follows the last step. It is the zero value if Kubernetes is not upgraded.
	Kubeadm KubeadmPart
	// HasUnmanagedEtcd is true if the API servers use an etcd that is not in the repository.
	HasUnmanagedEtcd bool
}

// Prepare plans the upgrade of the repository in tree. It carries out all steps in memory, so that the problem of a
// later step is known before the first is pushed. It writes nothing.
func Prepare(ctx context.Context, tree fs.FS, renderFleet Renderer, o Options) (Plan, error) {
	work := &workspace{tree: newEditedTree(tree), render: renderFleet, shared: o.Shared}
	var err error
	if work.fleet, err = renderFleet(ctx, work.tree); err != nil {
		return Plan{}, err
	}
	plan, err := planSteps(work.fleet, o)
	if err != nil {
		return Plan{}, err
	}
	wantsFastRestarts := !o.NoFastRestarts && !o.Record
	for i := range plan.Steps {
		before := work.fleet
		plan.Steps[i].Notes = append(plan.Steps[i].Notes, describeExternalEtcd(work.fleet, plan.Steps[i])...)
		warnings, err := work.applyStep(ctx, plan.Steps[i])
		if refusal, isRefusal := errors.AsType[*RefusalError](err); isRefusal {
			plan.Steps[i].Problem = refusal.Reason
			break
		}
		if err != nil {
			return Plan{}, err
		}
		for _, warning := range warnings {
			plan.Warnings = lists.AppendUnique(plan.Warnings, warning)
		}
		// Later steps are planned without the component, which holds no value that they edit.
		var restartFiles map[string]string
		if wantsFastRestarts {
			var note string
			if restartFiles, note = work.proposeFastRestarts(ctx, before, plan.Steps[i]); note != "" {
				plan.Steps[i].Notes = append(plan.Steps[i].Notes, note)
			}
			wantsFastRestarts = len(restartFiles) == 0
		}
		if i == 0 {
			plan.Edits = work.tree.with(restartFiles).edits()
			if len(restartFiles) > 0 {
				plan.NewInputs = []string{scaffold.FastRestartsFile}
			}
		}
	}
	return plan, context.Cause(ctx)
}

// RefusalError explains why an upgrade or one of its steps is not safe, and how to proceed.
type RefusalError struct{ Reason string }

func (e *RefusalError) Error() string { return e.Reason }

func refuse(format string, args ...any) error {
	return &RefusalError{Reason: fmt.Sprintf(format, args...)}
}

// workspace is a repository with edits in memory.
type workspace struct {
	tree   editedTree
	render Renderer
	shared SharedFiles
	// fleet is the result of rendering tree.
	fleet Fleet
}

// applyStep edits the workspace for a step, and checks the result with the guards that nodes apply.
func (w *workspace) applyStep(ctx context.Context, step Step) (warnings []string, err error) {
	before := w.fleet
	goals, flagWarnings, err := newGoals(before, step)
	if err != nil {
		return nil, err
	}
	if warnings, err = checkEmulationSupport(w.tree, goals); err != nil {
		return nil, err
	}
	if err := w.reachGoals(ctx, goals); err != nil {
		return nil, err
	}
	guardWarnings, err := checkGuards(before, w.fleet, step)
	if err != nil {
		return nil, err
	}
	return slices.Concat(warnings, flagWarnings, guardWarnings, warnAboutOldImages(w.fleet, goals)), nil
}

// checkGuards refuses a step to which a guard objects. A node that has a version does not judge the way to it, so for a step
// that records one, such objections are only warnings.
func checkGuards(before, after Fleet, step Step) (warnings []string, err error) {
	report, err := review.Compare(before.rendered, after.rendered)
	if err != nil {
		return nil, err
	}
	var reasons []string
	for _, refusal := range report.Refusals {
		if step.IsRecord && !refusal.Objection.Rule.PreventsStart {
			warnings = lists.AppendUnique(warnings, fmt.Sprintf("upgraded nodes accept this commit, but `perch diff` and other nodes refuse it "+
				"by the rule %s, unless you add the override %s", refusal.Rule, refusal.Objection.Override()))
			continue
		}
		reasons = lists.AppendUnique(reasons, refusal.Objection.String())
	}
	if len(reasons) == 0 {
		return warnings, nil
	}
	return nil, refuse("nodes would refuse this step: %s; commit a correction, and run the command again", strings.Join(reasons, "; "))
}

// warnAboutOldImages reports the containers, such as backup jobs, that keep an image that the components have left.
func warnAboutOldImages(fleet Fleet, goals goals) (warnings []string) {
	replacements := goals.imageReplacements()
	for _, recipient := range slices.Sorted(maps.Keys(fleet.Sets)) {
		if fleet.isOmitted[recipient] {
			continue
		}
		for _, manifest := range fleet.Sets[recipient] {
			for _, container := range listContainers(manifest.Pod) {
				if _, isOld := replacements[container.Image]; isOld {
					warnings = lists.AppendUnique(warnings, fmt.Sprintf("container %s of Pod %s is not a control-plane component, and keeps the image %s",
						container.Name, manifest, container.Image))
				}
			}
		}
	}
	return warnings
}
