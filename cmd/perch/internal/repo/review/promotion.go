package review

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// FindUntestedVersions returns the versions that a change raises above the lowest one on the nodes of another cluster. A
// component that the other cluster lacks is not compared.
func (e *Engine) FindUntestedVersions(ctx context.Context, before, after Revision, otherDir string) ([]Finding, error) {
	old, next, err := e.renderRevisions(ctx, &before, after)
	if err != nil {
		return nil, err
	}
	lowest, err := e.findLowestVersions(ctx, after.InCluster(otherDir))
	if err != nil {
		return nil, err
	}
	// A node that is new, or whose earlier manifests are unknown, may run what the cluster has run.
	highest := collectVersions(old.Results, (*version.Version).GreaterThan)
	earlier := map[targetID]map[string]*version.Version{}
	for _, result := range old.Results {
		earlier[result.id()] = listVersions(result.Manifests)
	}
	var found findingSet
	for _, result := range next.listValidResults() {
		versions := listVersions(result.Manifests)
		for _, name := range slices.Sorted(maps.Keys(versions)) {
			from := cmp.Or(earlier[result.id()][name], highest[name])
			isRaised := from == nil || versions[name].GreaterThan(from)
			if isRaised && lowest[name] != nil && versions[name].GreaterThan(lowest[name]) {
				found.addFor(result.Target, Finding{Message: fmt.Sprintf("%s would rise to %s, but %s runs %s", name, versions[name], otherDir, lowest[name])})
			}
		}
	}
	return found.list(), nil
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
