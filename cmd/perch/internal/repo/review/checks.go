package review

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/cmd/perch/internal/pitfalls"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// check adds findings to a comparison.
type check struct {
	run func(*comparison)
	// isAdvice is true if the check only adds warnings that do not bear on the safety of a change.
	isAdvice bool
}

// checks lists all checks, in the order in which their findings are reported.
var checks = []check{
	{run: checkRendering},
	{run: checkOverrides},
	{run: checkLegacyBase},
	{run: checkAgentSettings},
	{run: checkPods},
	{run: checkGuards},
	{run: checkKeys},
	{run: checkClusterSkew},
	{run: checkIrreversibleSteps},
	{run: warnAboutUnusedOverlays, isAdvice: true},
	{run: warnAboutUnusedAgentEntries, isAdvice: true},
	{run: warnAboutUnknownNames, isAdvice: true},
	{run: warnAboutIneffectiveEntries, isAdvice: true},
	{run: warnAboutIneffectiveGuards},
	{run: warnAboutEtcdIdentities},
	{run: warnAboutEmptyStarts},
	{run: warnAboutGracefulSettings, isAdvice: true},
	{run: warnAboutRepeatedFlags},
	{run: warnAboutStaleDigests},
	{run: warnAboutPitfalls, isAdvice: true},
	{run: warnAboutLostRecipients},
	{run: warnAboutLostCredentialRecipients},
	{run: warnAboutShorterRetentions},
	{run: warnAboutRemovedNodes},
	{run: warnAboutLargeFiles},
}

// checkRendering reports the errors in the fleet file and the targets that did not render.
func checkRendering(c *comparison) {
	if c.after.FileErr != nil {
		c.addRepositoryError(c.after.FileErr)
	}
	overlaysLine := sync.OnceValue(func() int { return strictyaml.FindLine(c.after.fileData, "overlays") })
	for _, result := range c.after.Results {
		if noMatch, ok := errors.AsType[*nodeselect.NoMatchError](result.Err); ok {
			c.errors.addNoMatch(noMatch, overlaysLine())
		} else if result.Err != nil && (c.after.FileErr == nil || !result.IsNode()) {
			c.addError(result.Target, result.Err)
		}
	}
}

// checkPods reports the Pods that the oldest kubelet rejects, or that still hold a placeholder of the legacy layout.
func checkPods(c *comparison) {
	errByDigest := map[string]error{} // Results are cached because many nodes have the same manifests.
	for _, result := range c.after.listValidResults() {
		key := result.Overlay + result.Manifests.Digest()
		if _, isCached := errByDigest[key]; !isCached {
			errByDigest[key] = cmp.Or(
				checkKubeletFields(result.Manifests, c.after.options.KubeletVersion),
				scaffold.CheckPods(c.after.revision.Files, result.Manifests),
			)
		}
		if err := errByDigest[key]; err != nil {
			c.addError(result.Target, err)
		}
	}
}

// checkKubeletFields returns render.Problems for the fields that a kubelet would reject or ignore. An empty version means
// the newest kubelet, whose rules were already checked during rendering.
func checkKubeletFields(set render.Manifests, version string) error {
	if version == "" {
		return nil
	}
	var problems render.Problems
	for _, m := range set {
		for _, p := range (podcheck.Kubelet{Version: version}).Validate(m.Data) {
			message := fmt.Sprintf("%s (kubelet %s)", p.Message, version)
			problems = append(problems, render.Problem{Overlay: m.Overlay, Pod: m.String(), Field: p.Field, Message: message})
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return problems
}

func warnAboutUnusedOverlays(c *comparison) {
	nodes := c.after.selection.nodes
	if len(nodes) == 0 {
		return
	}
	isUsed := findUsedOverlays(c.after.File, nodes)
	for i, overlay := range c.after.File.Overlays {
		if !isUsed[overlay.Path] {
			c.warnAboutField(fmt.Sprintf("overlays[%d]", i), "overlay "+overlay.Path+" matches no node in the inventory")
		}
	}
}

// warnAboutUnknownNames warns about the groups and windows that name only unknown nodes. Such a name is probably mistyped,
// and the node that was meant then changes without its canary or its window. A pattern may be meant for unlisted nodes.
func warnAboutUnknownNames(c *comparison) {
	file := c.after.File
	warn := func(field string, names []string) {
		mayMatch := func(name string) bool { return isPattern(name) || c.after.knowsNode(name) }
		if len(file.Nodes) > 0 && len(names) > 0 && !slices.ContainsFunc(names, mayMatch) {
			c.warnAboutField(field, "names no node that the fleet file lists, so it may have no effect; correct the names, or add them to nodes")
		}
	}
	for i, group := range cmp.Or(file.Rollout, &nodeselect.Rollout{}).Groups {
		warn(fmt.Sprintf("rollout.groups[%d].nodeNames", i), group.NodeNames)
	}
	for i, window := range file.Maintenance {
		warn(fmt.Sprintf("windows[%d].nodeNames", i), window.NodeNames)
	}
}

// warnAboutField adds a warning about a field of the fleet file.
func (c *comparison) warnAboutField(field, message string) {
	c.warnings.add(c.newFieldFinding(field, message))
}

func (c *comparison) newFieldFinding(field, message string) Finding {
	return Finding{File: nodeselect.File, Line: strictyaml.FindLine(c.after.fileData, field), Field: field, Message: message}
}

// warnAboutIneffectiveGuards warns about overly broad overrides and images without a version, about flags that a guard
// will refuse or has not seen arrive, and about hazards of emulation that the guards cannot be sure of.
func warnAboutIneffectiveGuards(c *comparison) {
	byDigest := map[string][]string{} // Warnings are cached because many nodes have the same manifests.
	for _, result := range c.after.listValidResults() {
		set := result.Manifests
		digest := set.Digest()
		if _, isCached := byDigest[digest]; !isCached {
			advice := slices.Concat(guard.OverrideWarnings(c.after.File.Overrides, set), guard.VersionWarnings(set),
				guard.EtcdFlagWarnings(set), guard.ForcedClusterWarnings(set),
				guard.NewerKubeletWarnings(set, podcheck.Kubelet{Version: c.after.options.KubeletVersion}))
			byDigest[digest] = slices.Concat(lifecycle.FormatAdvice(advice), guard.EmulationWarnings(set), guard.ForeignVersionWarnings(set))
		}
		for _, message := range byDigest[digest] {
			c.warnings.addFor(result.Target, Finding{Message: message})
		}
	}
}

// warnAboutGracefulSettings warns about the settings that expose restarts to clients.
func warnAboutGracefulSettings(c *comparison) {
	results := c.after.listValidResults()
	var podsByNode [][]*corev1.Pod
	for _, result := range results {
		for range result.knownNodes {
			podsByNode = append(podsByNode, scaffold.RunningPods(result.Manifests))
		}
	}
	topology := controlplane.InferTopology(podsByNode)
	for _, result := range results {
		for _, problem := range controlplane.CheckGracefulSettings(scaffold.RunningPods(result.Manifests), topology) {
			c.warnings.addFor(result.Target, Finding{Pod: problem.Pod, Message: problem.Message + "; " + problem.Fix})
		}
	}
}

// warnAboutPitfalls warns about the settings that pass a rollout, and fail later.
func warnAboutPitfalls(c *comparison) {
	byDigest := map[string][]pitfalls.Warning{} // Warnings are cached because many nodes have the same manifests.
	for _, result := range c.after.listValidResults() {
		digest := result.Manifests.Digest()
		if _, isCached := byDigest[digest]; !isCached {
			byDigest[digest] = pitfalls.Find(result.Manifests, guard.ReadRenderedFile)
		}
		for _, warning := range byDigest[digest] {
			if !c.isRefused(warning.Pod, warning.Message) {
				c.warnings.addFor(result.Target, Finding{Pod: warning.Pod, Message: warning.Message})
			}
		}
	}
}

// warnAboutRemovedNodes warns about the nodes that are not checked because only the earlier revision lists them.
func warnAboutRemovedNodes(c *comparison) {
	if c.before == nil || c.after.FileErr != nil || c.after.options.InventoryFile != "" {
		return
	}
	for _, entry := range c.before.File.Nodes {
		if !c.after.knowsNode(entry.Name) {
			c.warnings.addFor(Target{Node: entry}, Finding{File: nodeselect.File, Field: "nodes",
				Message: "changes to nodes that are no longer listed are not checked; if such a node still runs perch, check it with --nodes"})
		}
	}
}
