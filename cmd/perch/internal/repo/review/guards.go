package review

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/route"
	"github.com/perch-gitops/perch/sync/standin"
)

// This file predicts how the nodes' guards judge a change, so that CI can report it before a merge.

// checkGuards passes each transition to the guards, as Rollout.checkGuards does on a node.
func checkGuards(c *comparison) {
	predictor := newPredictor(c.before)
	cutoffs := map[string][]guard.EtcdCutoff{}
	peerCutoffs := map[string][]guard.PeerCutoff{}
	for _, t := range c.transitions {
		change, key := t.toGuardChange()
		if _, isCached := cutoffs[key]; !isCached {
			cutoffs[key] = guard.FindEtcdCutoffs(change)
			peerCutoffs[key] = guard.FindPeerCutoffs(change)
		}
		for _, cutoff := range peerCutoffs[key] {
			if !c.suppress(t.Target, cutoff.Objection) {
				message := "a node with other etcd members would refuse this change while the member list has the old URL: " +
					describeWithOverride(cutoff.Objection)
				c.warnings.addFor(t.Target, Finding{Message: message, Rule: cutoff.Rule.Name})
			}
		}
		for _, o := range slices.Concat(predictor.check(t), c.checkEtcdCutoffs(t.Target, cutoffs[key])) {
			switch {
			case o.Rule.ProtectsPod && !t.IsNode():
				// The Pod may have moved to another overlay of the same nodes.
			case c.suppress(t.Target, o):
			case c.before.hasStalledKeys && o.Rule == guard.EncryptionConfig:
				c.warnAboutStalledKeys(t.Target, o.String())
			case dependsOnKubeletLabels(o, t.after):
				message := "unless their kubelet has the labels in --node-labels, nodes would refuse this change: " + describeWithOverride(o)
				c.warnings.addFor(t.Target, Finding{Message: message, Rule: o.Rule.Name})
			case o.Rule == guard.FirstTokenIssuer && !predictor.hasSeveralServers():
				message := "if the cluster has several API servers, nodes would refuse this change: " + describeWithOverride(o)
				c.hopWarnings.addFor(t.Target, Finding{Message: message, Rule: o.Rule.Name})
			case c.hop != nil:
				message := fmt.Sprintf("nodes would refuse the change from %s to %s, which barriers require: %s; %s", c.hop.from, c.hop.to, o, route.AdviseCancellation(c.hop.barriers...))
				c.refusals.addFor(t.Target, Finding{Message: message, Rule: o.Rule.Name, Objection: &o})
			default:
				message := "nodes would refuse this change: " + describeWithOverride(o)
				c.refusals.addFor(t.Target, Finding{Message: message, Rule: o.Rule.Name, Objection: &o})
			}
		}
	}
}

// isRefused reports whether a refusal has already reported a harmful setting of a Pod, so that it needs no warning.
func (c *comparison) isRefused(pod, reason string) bool {
	return slices.ContainsFunc(c.refusals.items, func(f Finding) bool {
		return f.Objection != nil && f.Objection.Pod == pod && f.Objection.Reason == reason
	})
}

// toGuardChange returns the transition as the guards see it, and a key that is equal for equal changes.
func (t transition) toGuardChange() (change guard.Change, key string) {
	change = guard.Change{Before: t.before, After: t.after, KubeletVersion: t.kubeletVersion}
	if slices.ContainsFunc(t.after, hasNodeAffinity) {
		change.Node.Name = t.Node.Name
	}
	return change, t.key + " " + change.KubeletVersion + " " + change.Node.Name
}

// checkEtcdCutoffs returns the objections to a moved port, and warns about the other cutoffs. A host may have lost its old
// address already, and the nodes of an overlay may get an API server from another one.
func (c *comparison) checkEtcdCutoffs(target Target, cutoffs []guard.EtcdCutoff) (objections []guard.Objection) {
	for _, cutoff := range cutoffs {
		switch {
		case cutoff.IsAddressChange() || !target.IsNode():
			message := "a host without an API server would refuse this change while the old URL answers: " +
				describeWithOverride(cutoff.Objection)
			c.warnings.addFor(target, Finding{Message: message, Rule: cutoff.Rule.Name})
		case !slices.Contains(objections, cutoff.Objection):
			objections = append(objections, cutoff.Objection)
		}
	}
	return objections
}

// checkClusterSkew warns about an API server that would be too far from the kubelet of another node. That is no refusal:
// a node with rollout slots waits until the kubelet has been upgraded, and other nodes do not notice.
func checkClusterSkew(c *comparison) {
	versions := c.after.selection.kubeletVersions
	var cluster []guard.ClusterNode
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		cluster = append(cluster, guard.ClusterNode{Name: name, IsReady: true, KubeletVersion: versions[name]})
	}
	for _, t := range c.transitions {
		// An overlay that no node of the inventory uses may belong to another cluster.
		if !t.IsNode() || len(cluster) == 0 {
			continue
		}
		change := guard.ClusterChange{Before: describeVersions(t.before), After: describeVersions(t.after)}
		if change.After.IsZero() || change.After.Equal(change.Before) {
			continue
		}
		change.Others = slices.DeleteFunc(slices.Clone(cluster), func(node guard.ClusterNode) bool { return node.Name == t.Node.Name })
		for _, o := range guard.CheckCluster(change).Delays {
			if !c.suppress(t.Target, o) {
				message := "nodes with rollout slots would wait until the kubelets are updated: " + describeWithOverride(o)
				c.warnings.addFor(t.Target, Finding{Message: message, Rule: o.Rule.Name})
			}
		}
	}
}

// suppress reports whether the fleet file overrides an objection, and records it if so.
func (c *comparison) suppress(target Target, o guard.Objection) bool {
	overrides := c.after.File.Overrides
	i := slices.IndexFunc(overrides, func(override nodeselect.Override) bool { return isOverridden(o, override) })
	if i < 0 {
		return false
	}
	c.suppressed = lists.AppendUnique(c.suppressed, o)
	message := "an override suppresses this refusal: " + o.String()
	c.overridden.addFor(target, Finding{Message: message, Rule: o.Rule.Name, Reason: overrides[i].FormatReason()})
	return true
}

func (c *comparison) hasSuppressedWith(override nodeselect.Override) bool {
	return slices.ContainsFunc(c.suppressed, func(o guard.Objection) bool { return isOverridden(o, override) })
}

// checkOverrides reports the overrides that nodes would ignore, and those that would allow more than they were written for. The
// earlier revision is not checked, because its commit cannot be corrected.
func checkOverrides(c *comparison) {
	file := c.after.File
	fileErr, isInvalid := errors.AsType[strictyaml.FileError](c.after.FileErr)
	if isInvalid { // All problems are reported at once.
		_ = strictyaml.DecodePartial(c.after.fileData, &file) // fileErr has its problems.
	}
	var problems strictyaml.Problems
	for i, override := range file.Overrides {
		field := fmt.Sprintf("overrides[%d]", i)
		if err := guard.CheckName(override.Guard); err != nil && override.Guard != "" {
			problems.Add(field+".guard", "%v", err)
		}
		if slices.ContainsFunc(c.transitions, func(t transition) bool { return guard.IsRevived(override, t.before, t.after) }) {
			problems.Add(field, "this change brings back the value that the override %s allows to drop, "+
				"so a later commit could invalidate new tokens without a refusal; remove the override", override)
		}
	}
	if len(problems) == 0 {
		return
	}
	for i, p := range problems {
		problems[i].Line = strictyaml.FindLine(c.after.fileData, p.Field)
	}
	problems = append(problems, fileErr.Problems...)
	problems.Sort()
	c.addRepositoryError(strictyaml.FileError{File: nodeselect.File, Problems: problems})
}

// reportUnblocked adds the new overrides that no objection to the reviewed change explains, such as one that skips a rehearsal.
func (r *Report) reportUnblocked(found []Unblocked) {
	var findings []Finding
	for _, u := range found {
		isExplained := slices.ContainsFunc(r.suppressed, func(o guard.Objection) bool { return isOverridden(o, u.Override) })
		if u.IsRefused || !isExplained {
			r.Unblocked = append(r.Unblocked, u)
			findings = append(findings, u.toFinding())
		}
	}
	r.Overridden = append(findings, r.Overridden...)
}

func checkIrreversibleSteps(c *comparison) {
	byChange := map[string][]string{} // Steps are cached because many nodes have the same change.
	for _, t := range c.transitions {
		if _, isCached := byChange[t.key]; !isCached {
			byChange[t.key] = guard.ListIrreversibleSteps(guard.Change{Before: t.before, After: t.after})
		}
		for _, message := range byChange[t.key] {
			c.irreversible.addFor(t.Target, Finding{Message: message})
		}
	}
}

func isOverridden(o guard.Objection, overrides ...nodeselect.Override) bool {
	return len(guard.RemoveOverridden([]guard.Objection{o}, overrides)) == 0
}

func describeWithOverride(o guard.Objection) string {
	if o.Rule.IsLimited() { // Only a node computes the content ID.
		return o.String() + "; after a refusal, `perch status NODE` prints the override"
	}
	return fmt.Sprintf("%s; to force it, add this override to the fleet file (%s): %s", o, nodeselect.File, o.Override())
}

func describeVersions(set render.Manifests) guard.Versions {
	return guard.DescribeVersions(withoutStandIns(set), "", nil)
}

// withoutStandIns omits the Pods that run only while their regular Pod cannot.
func withoutStandIns(set render.Manifests) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool {
		return standin.IsStandIn(m.Pod)
	})
}
