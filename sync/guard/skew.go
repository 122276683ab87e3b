package guard

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// mayLag says by how many minor releases a client of the API server may be older than that. None may be newer.
// https://kubernetes.io/releases/version-skew-policy/
var mayLag = map[string]int{controllerManager: 1, scheduler: 1, cloudControllerManager: 1, kubelet: 3}

// versionSkew holds Kubernetes' version skew policy at each step of a change, not at its end alone: Pods change one after
// the other, so for a while an API server that has changed stands beside clients that have not.
func versionSkew(c Change) []Objection {
	before, after := skewable(c, c.Before), skewable(c, c.After)
	steps := transitions(before, after)
	objections := apiServerMoves(steps)
	tooFar := len(objections) > 0
	already := skews(before)
	way := states(before, steps)
	for i, state := range way {
		for _, s := range skews(state) {
			// What the node did not have before is judged by the end alone. So is an upgrade that is undone.
			counts := i == len(way)-1 || !c.PutsBack && hasComponent(before, s.client.component) && hasComponent(before, apiServer)
			if counts && s.worseThan(already) {
				objections = addOnce(objections, s.objection(tooFar))
			}
		}
	}
	return objections
}

// apiServerMoves lets an API server go one minor release up or down. Up is the skew policy: it must not skip one, even
// alone in its cluster. Down is rule 4b of https://kubernetes.io/docs/reference/using-api/deprecation-policy/: what a
// release stores, the one before it reads, so that an upgrade can be rolled back.
func apiServerMoves(steps []transition) []Objection {
	var objections []Objection
	for _, m := range moves(steps, apiServer) {
		up := m.minors()
		if -1 <= up && up <= 1 {
			continue
		}
		reason := "an API server goes one minor version at a time, since it may not read what a release further away has stored"
		if m.from.version.Major() == m.to.version.Major() {
			reason += fmt.Sprintf("; first go to %s, in a commit of its own", minorOf(m.from.version, min(max(up, -1), 1)))
		}
		// The Of text is a released identifier. Do not change it.
		objections = append(objections, Objection{Guard: nodeselect.VersionSkew, Of: m.String(), Reason: reason})
	}
	return objections
}

func skewable(c Change, set render.Manifests) []part {
	found := c.versionedParts(set, apiServer, controllerManager, scheduler, cloudControllerManager)
	if v, err := version.ParseMajorMinor(c.Kubelet); err == nil {
		// Only its minor: the patch may differ from node to node, and does not matter.
		found = append(found, part{name: kubelet, component: kubelet, version: v})
	}
	return found
}

// skew is a client whose version is too far from an API server's.
type skew struct {
	client, server part
	minors         int // by which the client is newer; negative if it is older
}

func skews(state []part) []skew {
	var found []skew
	for _, server := range state {
		if server.component != apiServer || server.version == nil {
			continue
		}
		for _, client := range state {
			lag, isClient := mayLag[client.component]
			if !isClient || client.version == nil {
				continue
			}
			if newer := minors(client.version, server.version); newer > 0 || newer < -lag {
				found = append(found, skew{client, server, newer})
			}
		}
	}
	return found
}

// worseThan says whether none of the others is about the same component and as far away: a node that is out of step
// already must not be kept from being mended.
func (s skew) worseThan(others []skew) bool {
	return !slices.ContainsFunc(others, func(o skew) bool {
		return o.client.component == s.client.component && (s.minors > 0 && o.minors >= s.minors || s.minors < 0 && o.minors <= s.minors)
	})
}

func (s skew) objection(tooFar bool) Objection {
	// The Of text is a released identifier. Do not change it.
	return Objection{
		Guard:  nodeselect.VersionSkew,
		Of:     s.client.String() + " with " + s.server.String(),
		Reason: s.rule() + "; " + s.advice(tooFar),
	}
}

func (s skew) rule() string {
	if s.minors > 0 {
		return s.client.component + " must not be newer than the API server"
	}
	lag := "one minor version"
	if n := mayLag[s.client.component]; n > 1 {
		lag = fmt.Sprintf("%d minor versions", n)
	}
	return fmt.Sprintf("%s must not be more than %s older than the API server", s.client.component, lag)
}

// advice is what to do instead. TooFar says that the API server itself goes too far in this change.
func (s skew) advice(tooFar bool) string {
	direction := "up"
	if s.minors > 0 {
		direction = "down"
	}
	switch {
	case tooFar:
		return "go one minor version at a time"
	case s.client.component == kubelet:
		return fmt.Sprintf("first bring the kubelet %s", direction)
	case s.client.after == s.server.after:
		return fmt.Sprintf("bring it %s to %s", direction, minorOf(s.server.version, 0))
	case s.client.after:
		return "its turn comes before the API server's; change it in a later commit, or give it a higher perch/wave"
	}
	return fmt.Sprintf("the API server changes before it; first bring %s", fmt.Sprintf(apart[s.client.component], direction))
}

// apart names what has to change in a commit before the API server's.
var apart = map[string]string{
	controllerManager:      "the controller manager and the scheduler %s, in a commit of their own",
	scheduler:              "the controller manager and the scheduler %s, in a commit of their own",
	cloudControllerManager: "the cloud controller manager %s, in a commit of its own",
}

func addOnce(objections []Objection, o Objection) []Objection {
	same := func(other Objection) bool { return other.Guard == o.Guard && other.Of == o.Of }
	if slices.ContainsFunc(objections, same) {
		return objections
	}
	return append(objections, o)
}
