package upgrade

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// proposeFastRestarts returns the files that add the component for fast restarts to a step that the workspace has just applied,
// and a note for that step. There are no files unless the step replaces each Pod that the component changes, so the component
// causes no restart, and an update in place stays one. A final step gets none, because no node could roll them back.
func (w *workspace) proposeFastRestarts(ctx context.Context, before Fleet, step Step) (files map[string]string, note string) {
	replacesServer := slices.ContainsFunc(findInstances(before, controlplane.APIServer), func(i instance) bool {
		return isReplaced(&i.manifest, w.fleet.Sets[i.recipient].Of(i.manifest.File))
	})
	if !step.Reversible || !replacesServer {
		return nil, ""
	}
	edited, err := scaffold.EnableFastRestarts(w.tree, w.fleet.rendered.File.OverlayPaths(), w.fleet.listPodsByNode())
	if err == nil && len(edited) == 0 {
		return nil, ""
	}
	if err == nil {
		err = w.checkFastRestarts(ctx, before, step, edited)
	}
	if err != nil {
		return nil, fmt.Sprintf("The step does not enable %s, because %v.", scaffold.FastRestartsDir, err)
	}
	files = map[string]string{}
	for name, data := range edited {
		files[name] = string(data)
	}
	return files, fmt.Sprintf("The step replaces the Pods anyway, so it also enables %s. To omit that, pass --no-fast-restarts.", scaffold.FastRestartsDir)
}

// checkFastRestarts renders the workspace with the files that enable the component, and returns the reason not to write them.
func (w *workspace) checkFastRestarts(ctx context.Context, before Fleet, step Step, files map[string][]byte) error {
	if conflict := w.shared.ExplainConflict(slices.Sorted(maps.Keys(files))...); conflict != "" {
		return errors.New(conflict)
	}
	after, err := w.render(ctx, edit.NewTree(w.tree, files))
	if err != nil {
		return errors.New("the repository would not render with it")
	}
	hasEffect := false
	for _, recipient := range slices.Sorted(maps.Keys(w.fleet.Sets)) {
		set := w.fleet.Sets[recipient]
		if len(after.Sets[recipient]) != len(set) {
			return fmt.Errorf("it would add or remove a Pod of %s", recipient)
		}
		for _, m := range set {
			changed := after.Sets[recipient].Of(m.File)
			if changed != nil && changed.Digest == m.Digest {
				continue
			}
			if changed == nil || !isReplaced(before.Sets[recipient].Of(m.File), &m) {
				return fmt.Errorf("it would also replace Pod %s of %s", m, recipient)
			}
			if err := scaffold.CheckFastRestarts(m.Pod, changed.Pod); err != nil {
				return fmt.Errorf("%w in Pod %s of %s", err, m, recipient)
			}
			hasEffect = true
		}
	}
	if !hasEffect {
		return errors.New("it would have no effect in the base")
	}
	if _, err := checkGuards(before, after, step); err != nil {
		return errors.New("nodes would refuse it")
	}
	return nil
}

// isReplaced reports whether the change from one manifest to another replaces the whole Pod. Both may be nil.
func isReplaced(old, next *render.Manifest) bool {
	if old == nil || next == nil || old.Digest == next.Digest {
		return false
	}
	return !manifestdir.Change{Action: manifestdir.Replace, File: old.File, Old: old, New: next}.CanUpdateInPlace()
}

// listPodsByNode returns the Pods of each known node, or of each overlay if the repository names no node.
func (f Fleet) listPodsByNode() [][]*corev1.Pod {
	var nodes, overlays [][]*corev1.Pod
	for _, result := range f.rendered.Results {
		if pods := scaffold.RunningPods(result.Manifests); result.IsNode() {
			nodes = append(nodes, pods)
		} else {
			overlays = append(overlays, pods)
		}
	}
	if len(nodes) == 0 {
		return overlays
	}
	return nodes
}
