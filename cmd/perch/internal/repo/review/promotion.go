package review

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/clusterdir"
	"github.com/perch-gitops/perch/sync/route"
)

// This file checks the changes of a cluster that follows a branch of its own, which a promotion moves forward.

// CheckPromotion returns the reasons not to move a cluster from one revision to another that the cluster in otherDir has
// tested. The last one says what to do. The branch of a promotion never moves back, so the nodes must not refuse the change.
func (e *Engine) CheckPromotion(ctx context.Context, before, after Revision, otherDir string) (reasons []string, err error) {
	old, next, err := e.renderRevisions(ctx, &before, after)
	if err != nil {
		return nil, err
	}
	lowest, err := e.findLowestVersions(ctx, after.InCluster(otherDir))
	if err != nil {
		return nil, err
	}
	if reasons := findUntestedVersions(old, next, lowest, otherDir); len(reasons) > 0 {
		return append(reasons, "upgrade "+otherDir+" first, or revert these versions"), nil
	}
	report, err := e.reviewChange(ctx, old, next)
	if err != nil {
		return nil, err
	}
	if len(report.Refusals) > 0 {
		return []string{"the nodes would refuse this change, or skip one of its steps", "follow the advice for each refusal; " +
			"if several changes add up to one, revert the later ones for this cluster, and repeat them as barriers"}, nil
	}
	for _, step := range report.Steps {
		if step.revertedChange != "" {
			return []string{step.revertedChange}, nil
		}
		commit, err := before.git.Commit(step.Commit)
		if err != nil {
			return nil, err
		}
		fleet, err := e.renderLike(ctx, NewRevision(step.Commit, commit).InCluster(after.dir), next)
		if err != nil {
			return nil, err
		}
		if reasons := findUntestedVersions(old, fleet, lowest, otherDir); len(reasons) > 0 {
			return append(reasons, fmt.Sprintf("these versions are in the step %.12s; %s", step.Commit, route.AdviseCancellation(step.Barrier))), nil
		}
	}
	return nil, nil
}

// IsUnaffected reports whether a cluster in a directory needs no promotion from one commit to another; see
// gitsrc.Scope.IsUnaffected. It returns false if it cannot tell, as for a working tree or a shallow clone.
func IsUnaffected(ctx context.Context, before, after Revision) bool {
	scope := clusterdir.NewScope(after.dir)
	areCommits := before.commit != nil && after.commit != nil
	if scope == nil || !areCommits || before.dir != after.dir {
		return false
	}
	isUnaffected, err := scope.IsUnaffected(ctx, before.commit, after.commit)
	return isUnaffected && err == nil
}

// excuseUnpromotedChanges turns the objections of the guards into warnings if they concern only changes that the cluster has
// not received. A cluster is taken to follow the branch of origin that is named after its directory, if that branch lags behind
// the earlier revision. Otherwise an upgrade that was merged too early could neither be promoted nor reverted.
func (e *Engine) excuseUnpromotedChanges(ctx context.Context, old, next *Fleet, report *Report) error {
	isObjection := func(f Finding) bool { return f.Objection != nil }
	base := old.revision
	if base.git == nil || base.dir == clusterdir.Root || !slices.ContainsFunc(report.Refusals, isObjection) {
		return nil
	}
	branch := "origin/" + path.Base(base.dir)
	commit, _ := base.git.Commit("refs/remotes/" + branch) //nolint:errcheck // Most clusters have no such branch.
	if commit == nil || commit.Hash == base.Commit || !(clusterHistory{}).isInHistory(ctx, base.commit, commit.Hash) {
		return nil
	}
	revision := NewRevision(branch, commit).InCluster(base.dir)
	revision.git = base.git
	promoted, err := e.renderLike(ctx, revision, next)
	if err != nil || promoted.FileErr != nil {
		return err
	}
	fromBranch, err := e.reviewChange(ctx, promoted, next)
	if err != nil || len(fromBranch.Refusals)+len(fromBranch.NotCompared) > 0 {
		return err
	}
	for _, refusal := range report.Refusals {
		if isObjection(refusal) {
			refusal.Message = fmt.Sprintf("nodes that follow %s accept this change, but any that already run %s would refuse it: %s", branch, base.Name, refusal.Objection)
			report.Warnings = append(report.Warnings, refusal)
		}
	}
	report.Refusals = slices.DeleteFunc(report.Refusals, isObjection)
	return nil
}

// findUntestedVersions describes the versions that a change raises above the lowest ones of another cluster. A component that
// the other cluster lacks is not compared.
func findUntestedVersions(old, next *Fleet, lowest map[string]*version.Version, otherDir string) (found []string) {
	// A node that is new, or whose earlier manifests are unknown, may run what the cluster has run.
	highest := collectVersions(old.Results, (*version.Version).GreaterThan)
	earlier := map[targetID]map[string]*version.Version{}
	for _, result := range old.Results {
		earlier[result.id()] = listVersions(result.Manifests)
	}
	for _, result := range next.listValidResults() {
		versions := listVersions(result.Manifests)
		for _, name := range slices.Sorted(maps.Keys(versions)) {
			from := cmp.Or(earlier[result.id()][name], highest[name])
			isRaised := from == nil || versions[name].GreaterThan(from)
			if isRaised && lowest[name] != nil && versions[name].GreaterThan(lowest[name]) {
				found = append(found, fmt.Sprintf("%s would rise to %s, but %s runs %s", name, versions[name], otherDir, lowest[name]))
			}
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// findLowestVersions returns the lowest versions on the nodes that a cluster lists or, without any, in its overlays.
func (e *Engine) findLowestVersions(ctx context.Context, cluster Revision) (map[string]*version.Version, error) {
	listed := &Engine{options: Options{Samples: e.options.Samples}, builds: e.builds}
	fleet, err := listed.Render(ctx, cluster)
	if err != nil {
		return nil, err
	}
	results := fleet.Results
	if len(fleet.selection.nodes) > 0 {
		results = slices.DeleteFunc(slices.Clone(results), func(r Result) bool { return !r.IsNode() })
	}
	err = fleet.FileErr
	for _, result := range results {
		err = cmp.Or(err, result.Err)
	}
	if err != nil {
		return nil, fmt.Errorf("read the versions of %s: %w", cluster.dir, cluster.wrapError(err))
	}
	return collectVersions(results, (*version.Version).LessThan), nil
}

// collectVersions returns the version of each name that precedes all others of that name.
func collectVersions(results []Result, precedes func(a, b *version.Version) bool) map[string]*version.Version {
	found := map[string]*version.Version{}
	for _, result := range results {
		for name, v := range listVersions(result.Manifests) {
			if found[name] == nil || precedes(v, found[name]) {
				found[name] = v
			}
		}
	}
	return found
}

// listVersions returns the known binary and emulated versions of a node's components, by their names in a message.
func listVersions(set render.Manifests) map[string]*version.Version {
	versions := map[string]*version.Version{}
	for _, m := range withoutStandIns(set) {
		for _, component := range controlplane.Detect(m.Pod) {
			if binary := component.Version(); binary != nil {
				versions[component.Name] = binary
			}
			if emulated := component.EffectiveVersion(); emulated != nil && component.Name != controlplane.Etcd {
				versions["the emulated version of "+component.Name] = emulated
			}
		}
	}
	return versions
}
