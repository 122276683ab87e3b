package guard

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/render"
)

// maxMinorLag is the number of minor versions by which each client may be older than the API server. No client may be
// newer (https://kubernetes.io/releases/version-skew-policy/).
var maxMinorLag = map[string]int{controllerManager: 1, scheduler: 1, cloudControllerManager: 1, kubelet: MaxKubeletLag}

// MaxKubeletLag is the number of minor versions by which a kubelet may be older than an API server.
const MaxKubeletLag = 3

// checkVersionSkew enforces the Kubernetes version skew policy at every step of a change. Pods are updated one at a
// time, so an updated API server temporarily runs alongside clients that have not been updated.
func checkVersionSkew(c Change) []Objection {
	before, after := skewPolicyInstances(c, c.Before), skewPolicyInstances(c, c.After)
	steps := planTransitions(before, after)
	objections := checkAPIServerVersion(steps)
	skipsMinor := len(objections) > 0
	existing := findSkews(before)
	sequence := statesAfterSteps(before, steps)
	for i, state := range sequence {
		for _, s := range findSkews(state) {
			// For new components and for reverted upgrades, only the final state is checked.
			isFinal := i == len(sequence)-1
			existedBefore := hasComponent(before, s.client.component) && hasComponent(before, apiServer)
			isChecked := isFinal || (existedBefore && !c.RevertsUpgrade && !c.restoresEmulation())
			if isChecked && s.isWorseThan(existing) {
				objections = appendUnique(objections, s.toObjection(skipsMinor))
			}
		}
	}
	return objections
}

// checkAPIServerVersion limits an API server to a change of one minor version. The skew policy forbids skipping a minor
// version in an upgrade, even with a single API server. Downgrades follow rule 4b of
// https://kubernetes.io/docs/reference/using-api/deprecation-policy/: data stored by one release must be readable by
// the previous release, so that an upgrade can be rolled back.
func checkAPIServerVersion(steps []transition) []Objection {
	var objections []Objection
	for _, m := range findVersionChanges(steps, apiServer) {
		delta := m.minorDelta()
		if -1 <= delta && delta <= 1 {
			continue
		}
		reason := "the API server must change by at most one minor version at a time, because it may be unable to read data " +
			"stored by a more distant version"
		if m.from.version.Major() == m.to.version.Major() {
			reason += fmt.Sprintf("; move to %s first, in a separate commit", formatMinor(m.from.effectiveVersion(), min(max(delta, -1), 1)))
		}
		objections = append(objections, m.newVersionObjection(APIServerVersion, reason))
	}
	return objections
}

// skewPolicyInstances returns the instances that the version skew policy applies to.
func skewPolicyInstances(c Change, set render.Manifests) []instance {
	found := c.findVersionedInstances(set, apiServer, controllerManager, scheduler, cloudControllerManager)
	if v, err := version.ParseMajorMinor(c.KubeletVersion); err == nil {
		// The patch version is dropped because it is irrelevant and may differ between nodes.
		found = append(found, instance{name: kubelet, component: kubelet, version: v})
	}
	return found
}

// skew is a violation of the version skew policy between a client and an API server.
type skew struct {
	client, server instance
	// minorDelta is the number of minor versions by which the client is newer. It is negative if the client is older.
	minorDelta int
}

func findSkews(state []instance) []skew {
	var found []skew
	for _, server := range state {
		if server.component != apiServer || server.version == nil {
			continue
		}
		for _, client := range state {
			lag, isClient := maxMinorLag[client.component]
			if !isClient || client.version == nil {
				continue
			}
			if delta := minorDelta(client.effectiveVersion(), server.effectiveVersion()); delta > 0 || delta < -lag {
				found = append(found, skew{client, server, delta})
			}
		}
	}
	return found
}

// isWorseThan reports whether s exceeds every other skew of the same component in the same direction. This allows
// repairing a node that already violates the policy.
func (s skew) isWorseThan(others []skew) bool {
	return !slices.ContainsFunc(others, func(o skew) bool {
		isAsFarAhead := s.minorDelta > 0 && o.minorDelta >= s.minorDelta
		isAsFarBehind := s.minorDelta < 0 && o.minorDelta <= s.minorDelta
		return o.client.component == s.client.component && (isAsFarAhead || isAsFarBehind)
	})
}

func (s skew) toObjection(skipsMinor bool) Objection {
	rule := VersionSkew
	client := s.client.String()
	if s.client.component == kubelet {
		rule = KubeletVersionSkew
		client = s.client.version.String()
	}
	reason := s.describeRule() + "; " + s.advice(skipsMinor)
	objection := rule.Object(reason, client+s.client.emulationSuffix(), s.server.name, s.server.version.String()+s.server.emulationSuffix())
	if s.client.isEmulating() || s.server.isEmulating() {
		objection.FormerOf = rule.FormatSubject(client, s.server.name, s.server.version)
	}
	return objection
}

func (s skew) describeRule() string {
	if s.minorDelta > 0 {
		return s.client.component + " must not be newer than the API server"
	}
	lag := "one minor version"
	if n := maxMinorLag[s.client.component]; n > 1 {
		lag = fmt.Sprintf("%d minor versions", n)
	}
	return fmt.Sprintf("%s must not be more than %s older than the API server", s.client.component, lag)
}

// advice describes how to avoid the skew. skipsMinor is true if the API server itself skips a minor version in this
// change.
func (s skew) advice(skipsMinor bool) string {
	verb := "upgrade"
	if s.minorDelta > 0 {
		verb = "downgrade"
	}
	switch {
	case skipsMinor:
		return "change one minor version at a time"
	case s.client.component == kubelet:
		return verb + " the kubelet first"
	case s.client.isUpdated == s.server.isUpdated && s.server.isEmulating() && s.minorDelta > 0:
		return "give it the API server's --emulated-version=" + formatMinor(s.server.effectiveVersion(), 0)
	case s.client.isUpdated == s.server.isUpdated:
		return fmt.Sprintf("%s it to %s", verb, formatMinor(s.server.effectiveVersion(), 0))
	case s.client.isUpdated:
		return "it would be updated before the API server; update it in a later commit, or give it a higher perch/wave"
	}
	return fmt.Sprintf("the API server would be updated before it; %s %s first, in a separate commit", verb, prerequisiteComponents[s.client.component])
}

// prerequisiteComponents describes, for each client, the components that must be updated in a commit before the API
// server.
var prerequisiteComponents = map[string]string{
	controllerManager:      "the controller manager and the scheduler",
	scheduler:              "the controller manager and the scheduler",
	cloudControllerManager: "the cloud controller manager",
}

func appendUnique(objections []Objection, o Objection) []Objection {
	isDuplicate := func(other Objection) bool { return other.Override() == o.Override() }
	if slices.ContainsFunc(objections, isDuplicate) {
		return objections
	}
	return append(objections, o)
}
