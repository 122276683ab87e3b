package guard

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// These are the values of Kubernetes.Upgrade.
const (
	// UpgradeReversible means that the API server emulates an older minor version, and can return to its binaries.
	UpgradeReversible = "reversible"
	// UpgradeFinal means that the API server uses the APIs and storage formats of its own version.
	UpgradeFinal = "final"
)

// Kubernetes describes the version of an API server.
type Kubernetes struct {
	// Version is the version of the binary, such as "1.37.2".
	Version string `json:"version"`
	// EmulatedVersion is the older minor version that the binary emulates, such as "1.36". It is empty if there is none.
	EmulatedVersion string `json:"emulatedVersion,omitempty"`
	// Upgrade is UpgradeReversible or UpgradeFinal.
	Upgrade string `json:"upgrade"`
}

// DescribeKubernetes returns the version of the API server in a set of manifests, or nil if it is unknown.
func DescribeKubernetes(set render.Manifests) *Kubernetes {
	for _, server := range findInstances(set, apiServer) {
		switch {
		case server.isEmulating():
			return &Kubernetes{Version: server.version.String(), EmulatedVersion: formatMinor(server.effectiveVersion(), 0), Upgrade: UpgradeReversible}
		case server.version != nil:
			return &Kubernetes{Version: server.version.String(), Upgrade: UpgradeFinal}
		}
	}
	return nil
}

// String returns a description such as "1.37.2 emulating 1.36 (reversible)".
func (k Kubernetes) String() string {
	if k.EmulatedVersion == "" {
		return k.Version
	}
	return fmt.Sprintf("%s emulating %s (%s)", k.Version, k.EmulatedVersion, k.Upgrade)
}

// EffectiveVersion returns the minor version that the API server presents, or nil if k is nil or malformed.
func (k *Kubernetes) EffectiveVersion() *version.Version {
	switch {
	case k == nil:
		return nil
	case k.EmulatedVersion != "":
		return parseMinor(k.EmulatedVersion)
	default:
		return parseMinor(k.Version)
	}
}

// parseMinor returns the major and minor version in text, or nil if text is not a version.
func parseMinor(text string) *version.Version {
	parsed, err := version.ParseMajorMinor(text)
	if err != nil {
		return nil
	}
	return parsed
}

// effectiveVersion returns the version to which the skew policy applies (KEP-4330). It is nil if p.version is nil.
func (p instance) effectiveVersion() *version.Version {
	if p.isEmulating() {
		return p.settings.EmulatedVersion()
	}
	return p.version
}

func (p instance) isEmulating() bool {
	emulated := p.settings.EmulatedVersion()
	return p.version != nil && emulated != nil && minorDelta(emulated, p.version) < 0
}

// emulationSuffix returns the text that follows an instance's version in the subject of an objection. Users copy it into
// their overrides. Do not change it.
func (p instance) emulationSuffix() string {
	if !p.isEmulating() {
		return ""
	}
	return " emulating " + formatMinor(p.effectiveVersion(), 0)
}

// newVersionObjection returns an objection to the replacement of an API server. Earlier releases printed the subject
// without the emulated versions.
func (m versionChange) newVersionObjection(rule *Rule, reason string) Objection {
	objection := rule.Object(reason, m.from.String()+m.from.emulationSuffix(), m.formatTarget()+m.to.emulationSuffix())
	if former := rule.FormatSubject(m.from, m.formatTarget()); former != objection.Of {
		objection.FormerOf = former
	}
	return objection
}

// checkFinalUpgrade objects to reverting an upgrade after the API server has stopped emulating the older version. The API
// server may have stored fields and objects that this version does not serve.
func checkFinalUpgrade(c Change) []Objection {
	if c.IsDriftRepair || c.RevertsUpgrade {
		return nil
	}
	var objections []Objection
	oldClients := c.findVersionedInstances(c.establishedPods(), controllerManager, scheduler)
	newClients := c.findVersionedInstances(c.After, controllerManager, scheduler)
	for _, m := range c.findAPIServerChanges() {
		if m.minorDelta() != -1 {
			continue
		}
		// checkVersionSkew objects to a revert of the whole upgrade, unless the clients are still emulating.
		isStillEmulating := func(client instance) bool {
			return client.isEmulating() && minorDelta(client.version, m.to.version) > 0 && minorDelta(client.effectiveVersion(), m.to.version) <= 0
		}
		var advice string
		switch {
		case m.to.isEmulating():
			advice = "keep --emulated-version as it is"
		case slices.ContainsFunc(oldClients, isStillEmulating) && !slices.ContainsFunc(newClients, isStillEmulating):
			advice = "finalize the upgrade of the other components"
		default:
			continue
		}
		objections = append(objections, m.newVersionObjection(FinalUpgrade, fmt.Sprintf("the upgrade to %s is final: the API server may have stored "+
			"objects and fields that %s does not support; %s, or override this guard to downgrade anyway",
			formatMinor(m.from.effectiveVersion(), 0), formatMinor(m.to.effectiveVersion(), 0), advice)))
	}
	return objections
}

func (c Change) findAPIServerChanges() []versionChange {
	steps := planTransitions(c.findVersionedInstances(c.establishedPods(), apiServer), c.findVersionedInstances(c.After, apiServer))
	return findVersionChanges(steps, apiServer)
}

// checkEmulationOnlyFlags objects to flags with which an API server exits because it does not emulate an older version.
func checkEmulationOnlyFlags(m render.Manifest) (objections []Objection) {
	for _, server := range findInstances(render.Manifests{m}, apiServer) {
		isKnown := server.version != nil && server.settings.IncompleteReason == "" &&
			controlplane.IsResolved(strings.Join(server.settings.Values("emulated-version"), ","))
		if !isKnown || server.isEmulating() {
			continue
		}
		for _, flag := range server.settings.EmulationOnlyFlags() {
			const reason = "the API server exits with this flag unless it emulates an older version; remove it together with --emulated-version"
			objections = append(objections, EmulationOnlyFlag.Object(reason, server, flag))
		}
	}
	return objections
}

// EmulationWarnings returns a warning for each emulating API server that may hide an API that Kubernetes itself needs.
func EmulationWarnings(set render.Manifests) (warnings []string) {
	for _, server := range findInstances(set, apiServer) {
		apis := server.settings.EnabledBetaAPIs()
		isForwardCompatible := slices.Contains(server.settings.EmulationOnlyFlags(), controlplane.ForwardCompatibleFlag)
		if len(apis) == 0 || isForwardCompatible || !server.isEmulating() || !controlplane.HasForwardCompatibleFlag(server.version) {
			continue
		}
		warnings = append(warnings, fmt.Sprintf("Pod %s emulates %s and enables beta APIs (%s); if %s has a newer version of one of them, "+
			"the API server may never become ready; set --%s=true while it emulates", server.name, formatMinor(server.effectiveVersion(), 0),
			strings.Join(apis, ", "), formatMinor(server.version, 0), controlplane.ForwardCompatibleFlag))
	}
	return warnings
}

// restoresEmulation reports whether a change repairs drift on a node whose API server should emulate a version. Tools
// such as kubeadm drop the flag from all manifests at once, and the repair cannot be split into several commits.
func (c Change) restoresEmulation() bool {
	return c.IsDriftRepair && slices.ContainsFunc(c.findVersionedInstances(c.After, apiServer), instance.isEmulating)
}
