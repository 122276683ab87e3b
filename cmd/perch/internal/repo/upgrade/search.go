package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"unicode/utf8"

	"github.com/perch-gitops/perch/internal/textfile"
)

// reachGoals edits the workspace until it renders as the goals require. It returns a refusal if no edit reaches one of
// them without a side effect.
func (w *workspace) reachGoals(ctx context.Context, all goals) error {
	for _, g := range all {
		if !g.hasImageIn(w.fleet) {
			if err := w.searchEdit(ctx, all, g, g.hasImageIn, proposeImageEdits(w.tree, g)); err != nil {
				return err
			}
		}
		for _, f := range g.flags {
			hasFlag := func(fleet Fleet) bool { return g.hasFlagIn(fleet, f) }
			if hasFlag(w.fleet) {
				continue
			}
			if err := w.searchEdit(ctx, all, g, hasFlag, proposeFlagEdits(w.tree, g, f)); err != nil {
				return err
			}
		}
	}
	return nil
}

// searchEdit applies the first proposed edit after which isReached holds and nothing but the goals has changed.
func (w *workspace) searchEdit(ctx context.Context, all goals, g goal, isReached func(Fleet) bool, proposals iter.Seq[proposal]) error {
	var obstacle string
	for p := range proposals {
		tree := w.tree.with(p.files)
		fleet, err := w.render(ctx, tree)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		// Most proposals that fail concern another component or a value that an overlay replaces.
		if err != nil || !isReached(fleet) {
			continue
		}
		if conflict := w.shared.explainConflict(p); conflict != "" {
			obstacle = cmp.Or(obstacle, conflict)
			continue
		}
		sideEffect := all.findSideEffect(w.fleet, fleet)
		if sideEffect == "" {
			w.tree = tree
			w.fleet = fleet
			return nil
		}
		if obstacle == "" {
			obstacle = fmt.Sprintf("editing %s would also change %s in a way that this step does not intend", p.location, sideEffect)
		}
	}
	if obstacle == "" {
		obstacle = explainMissingSource(w.tree)
	}
	return refuse("cannot edit %s: %s; give the component a value of its own, or make this step by hand: %s", g.instance, obstacle, g.describe())
}

func explainMissingSource(tree editedTree) string {
	for _, name := range tree.listReadFiles() {
		// Binary files are not valid UTF-8 either, but decoding leaves them as they are.
		if data := []byte(tree.text(name)); !utf8.Valid(data) && utf8.Valid(textfile.Decode(data)) {
			return name + " is encoded in UTF-16, and only UTF-8 files can be edited"
		}
	}
	return "no simple edit of the repository has that effect, for example because the value is assembled from parts or comes from --var"
}
