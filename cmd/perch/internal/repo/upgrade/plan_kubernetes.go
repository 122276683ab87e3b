package upgrade

import (
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
)

const (
	// minEmulatedMinor is the oldest version that can be emulated. See minimumKubeEmulationVersion in
	// k8s.io/apiserver/pkg/util/compatibility.
	minEmulatedMinor = 31
	// maxKubeletMinorLag is the number of minor versions by which a kubelet may be older than the API server
	// (https://kubernetes.io/releases/version-skew-policy/).
	maxKubeletMinorLag = 3
)

// planKubernetes adds the steps that take the Kubernetes components to their target, one minor version at a time.
func (p *planner) planKubernetes() error {
	current, err := p.readCurrent(p.Kubernetes, kubernetesComponents...)
	if err != nil {
		return err
	}
	for current.lowestEffectiveMinor() < p.Kubernetes.Minor {
		p.planMinorUpgrade(current, current.lowestEffectiveMinor()+1)
	}
	if patched := current.changedBy(raiseTo(p.Kubernetes)); len(patched) > 0 {
		p.addStep(current, Step{Subject: "Upgrade Kubernetes to " + p.Kubernetes.String(), Reversible: true, desired: patched})
		p.addKubeadmPart(current)
	}
	p.plan.Kubeadm = newKubeadmPart(current.releases()[0])
	return nil
}

// planMinorUpgrade adds the steps after which no instance is effectively older than minor.
func (p *planner) planMinorUpgrade(current states, minor uint) {
	release := p.chooseKubernetesRelease(current, minor)
	previous := formatMinor(KubernetesMajor, minor-1)
	firstStep := len(p.plan.Steps)
	hasBegun := slices.ContainsFunc(current.releases(), func(r Release) bool { return r.Minor >= minor })
	// Once one API server uses the new storage formats, emulation in other components makes nothing reversible.
	finalServer, isAlreadyFinal := p.findFinalAPIServer(current, minor)
	canEmulate := minor > minEmulatedMinor

	if !p.NoEmulation && canEmulate && !isAlreadyFinal {
		p.addKubernetesSteps(current, upgradeBinary(release), func(components string) Step {
			return Step{
				Subject:    fmt.Sprintf("Upgrade %s to %s, emulating %s", components, release, previous),
				Reversible: true,
				Notes:      []string{fmt.Sprintf("The cluster keeps the APIs and storage formats of %[1]s. Keep all kubelets at %[1]s or older.", previous)},
			}
		})
	}

	firstFinal := len(p.plan.Steps)
	changesImages := len(current.changedBy(raiseTo(release))) > 0
	keepsEmulating := current.releases()[0].Minor > minor
	p.addKubernetesSteps(current, finalize(release), func(components string) Step {
		switch {
		case keepsEmulating:
			return Step{Subject: fmt.Sprintf("Raise the emulated version of %s to %s", components, release.minorString())}
		case changesImages:
			return Step{Subject: fmt.Sprintf("Upgrade %s to %s", components, release)}
		}
		return Step{Subject: fmt.Sprintf("Finalize the upgrade of %s to %s", components, release)}
	})
	first := &p.plan.Steps[firstFinal]
	first.Notes = append(first.Notes, fmt.Sprintf("All kubelets must run %s or later first.", formatMinor(KubernetesMajor, minor-min(minor, maxKubeletMinorLag))))
	if preflight := newKubeadmPart(current.releases()[0]).Preflight; !keepsEmulating && preflight != "" {
		first.Notes = append(first.Notes, "With kubeadm, first run its checks on a control-plane node: "+preflight)
	}
	if !p.NoEmulation && !canEmulate {
		first.Notes = append(first.Notes, fmt.Sprintf("Kubernetes cannot emulate %s.", previous))
	}
	if servers, _ := first.desired.splitAPIServers(); isAlreadyFinal && len(servers) > 0 {
		first.Notes = append(first.Notes, fmt.Sprintf("The upgrade is already final on %s, so there is no emulation. "+
			"If that is another cluster, list the nodes of this one with --nodes.", finalServer.recipient))
	}
	if !hasBegun {
		// kubeadm refuses a version that is two minor versions below the API server, and a cluster whose recorded version is
		// two below its own. See EnforceVersionPolicies and NormalizeKubernetesVersion in k8s.io/kubernetes/cmd/kubeadm.
		step := &p.plan.Steps[firstStep]
		step.Notes = append(step.Notes, fmt.Sprintf("With kubeadm, finish its upgrade to %s first, so that the ConfigMap kubeadm-config names that version.", previous))
	}
	if !keepsEmulating {
		p.addKubeadmPart(current)
	}
}

// findFinalAPIServer returns an API server that uses the storage formats of a minor version, or of a later one.
func (p *planner) findFinalAPIServer(current states, minor uint) (instance, bool) {
	for _, server := range findInstances(p.fleet, controlplane.APIServer) {
		if current[server.id()].effectiveMinor() >= minor {
			return server, true
		}
	}
	return instance{}, false
}

// addKubeadmPart makes kubeadm follow the last step, after which the instances have the current states.
func (p *planner) addKubeadmPart(current states) {
	step := &p.plan.Steps[len(p.plan.Steps)-1]
	step.KubeadmPart = newKubeadmPart(current.releases()[0])
	step.Kubeadm = step.KubeadmPart.Version
}

// upgradeBinary returns a change that moves older instances to a release, and keeps their effective version.
func upgradeBinary(release Release) func(state) state {
	return func(s state) state {
		if s.release.Minor < release.Minor {
			s.emulated = s.effectiveMinor()
		}
		return raiseTo(release)(s)
	}
}

// finalize returns a change that moves older instances to a release, and raises their effective version to it.
func finalize(release Release) func(state) state {
	return func(s state) state {
		s = raiseTo(release)(s)
		switch {
		case s.effectiveMinor() >= release.Minor:
		case s.release.Minor == release.Minor:
			s.emulated = 0
		default:
			s.emulated = release.Minor
		}
		return s
	}
}

// addKubernetesSteps adds the steps that apply a change: none if it has no effect, and two if the API servers must go
// first. newStep describes the step for the given components.
func (p *planner) addKubernetesSteps(current states, change func(state) state, newStep func(components string) Step) {
	add := func(components string, desired states, notes ...string) {
		step := newStep(components)
		step.desired = desired
		step.Notes = append(step.Notes, notes...)
		p.addStep(current, step)
	}
	const (
		serverNames = "the API servers"
		clientNames = "the controller managers and schedulers"
	)
	changed := current.changedBy(change)
	servers, clients := changed.splitAPIServers()
	switch reason := p.explainAPIServersFirst(); {
	case len(changed) == 0:
	case len(clients) == 0:
		add(serverNames, servers)
	case len(servers) == 0:
		add(clientNames, clients)
	case reason == "":
		add("Kubernetes", changed)
	default:
		add(serverNames, servers, reason)
		add(clientNames, clients)
	}
}

// chooseKubernetesRelease returns the release to use for a minor version.
func (p *planner) chooseKubernetesRelease(current states, minor uint) Release {
	if minor == p.Kubernetes.Minor {
		return p.Kubernetes
	}
	if via, isChosen := p.findVia(KubernetesMajor, minor); isChosen {
		return via
	}
	releases := current.releases()
	for _, release := range slices.Backward(releases) {
		if release.Minor == minor {
			return release.withoutImageSuffix()
		}
	}
	if releases[0].Minor < minor {
		p.warn("the plan passes through Kubernetes v%[1]s.0; to use the latest patch release instead, add --via v%[1]s.PATCH",
			formatMinor(KubernetesMajor, minor))
	}
	return Release{Major: KubernetesMajor, Minor: minor}
}
