package review

import (
	"context"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/keyring"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
)

// This file predicts whether the nodes would wait for each other's keys, as SkewChecker.checkKeys makes them.

// checkKeys refuses a change of the encryption keys that no API server can be the first to make. It only warns about the keys
// for tokens, which the repository does not show.
func checkKeys(c *comparison) {
	count, isKnown := c.after.countAPIServers()
	if isKnown && count < 2 {
		return
	}
	for _, t := range c.transitions {
		if file := guard.FindUnstagedTokenKey(guard.Change{Before: withoutStandIns(t.before), After: withoutStandIns(t.after)}); file != "" {
			c.hopWarnings.addFor(t.Target, Finding{Message: "this changes both --service-account-signing-key-file and --service-account-key-file=" + file +
				"; if the signing key is new to the other API servers, every node would wait for the others; " + keyring.Advice})
		}
		err := findKeyConflict(t.before, t.after)
		if err == nil {
			continue
		}
		problem := "every node would wait for the others, because " + err.Error() + "; " + keyring.Advice
		switch {
		case c.before.hasStalledKeys:
			c.warnAboutStalledKeys(t.Target, err.Error())
		case count < 2:
			c.hopWarnings.addFor(t.Target, Finding{Message: "if the cluster has several API servers, " + problem})
		case c.hop != nil:
			c.refusals.addFor(t.Target, Finding{Message: "from " + c.hop.from + " to " + c.hop.to + ", " + problem})
		default:
			c.refusals.addFor(t.Target, Finding{Message: problem})
		}
	}
}

func (c *comparison) warnAboutStalledKeys(target Target, cause string) {
	c.hopWarnings.addFor(target, Finding{Message: "this reverts a change of the encryption keys for which the nodes wait; " +
		"a node that has applied it anyway would refuse the revert: " + cause})
}

// revertsStalledKeys reports whether next returns to the keys that old has replaced in one change for which all nodes wait.
func (e *Engine) revertsStalledKeys(ctx context.Context, old, next *Fleet) (bool, error) {
	isStalling := func(t transition) bool { return findKeyConflict(t.after, t.before) != nil }
	if count, _ := old.countAPIServers(); count < 2 || old.revision.git == nil || !slices.ContainsFunc(newComparison(old, next).transitions, isStalling) {
		return false, nil
	}
	history := clusterHistory{dir: old.revision.dir, git: old.revision.git}
	commit := old.revision.commit
	for range maxRevertDistance {
		commit = history.goBack(ctx, commit.Hash, 1)
		if commit == nil {
			break
		}
		earlier, err := e.renderLike(ctx, NewRevision("", commit).InCluster(old.revision.dir), old)
		if err != nil {
			return false, err
		}
		if !hasSameKeys(earlier, old) {
			return hasSameKeys(earlier, next), nil
		}
	}
	return false, nil
}

func hasSameKeys(a, b *Fleet) bool {
	c := newComparison(a, b)
	return len(c.notCompared) == 0 && !slices.ContainsFunc(c.transitions, func(t transition) bool { return !readKeyNames(t.before).Equal(readKeyNames(t.after)) })
}

// countAPIServers returns the number of listed nodes that have an API server. isKnown is false if others may have one too.
func (f *Fleet) countAPIServers() (count int, isKnown bool) {
	isKnown = true
	for _, result := range f.listValidResults() {
		if _, _, hasServer := controlplane.FindAmong(withoutStandIns(result.Manifests).ListPods(), controlplane.APIServer); hasServer {
			count += result.knownNodes
			isKnown = isKnown && result.knownNodes > 0
		}
	}
	return count, isKnown
}

// findKeyConflict returns an error if an API server cannot change its keys while another one still has the old ones.
func findKeyConflict(before, after render.Manifests) error {
	return readKeyNames(before).CheckReplacement(readKeyNames(after), "another API server", nil)
}

func readKeyNames(set render.Manifests) keyring.Keyring {
	return guard.ReadKeyNames(withoutStandIns(set))
}
