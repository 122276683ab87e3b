package upgrade

import (
	"fmt"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/guard"
)

// planEtcd adds the steps that take etcd to its target, one minor version at a time.
func (p *planner) planEtcd() error {
	current, err := p.readCurrent(p.Etcd, controlplane.Etcd)
	if err != nil {
		return err
	}
	for {
		if len(current.changedBy(raiseTo(p.Etcd))) == 0 {
			return nil
		}
		oldest := current.releases()[0]
		rule := guard.EtcdPatchRules[oldest.minorString()]
		needsPatch := oldest.Patch < rule.MinPatch
		minor := oldest.Minor
		if minor < p.Etcd.Minor && !needsPatch {
			minor++
		}
		release, err := p.chooseEtcdRelease(minor)
		if err != nil {
			return err
		}
		step := Step{Subject: "Upgrade etcd to " + release.String(), Reversible: minor == oldest.Minor, desired: current.changedBy(raiseTo(release))}
		switch {
		case !step.Reversible:
			step.Notes = []string{"etcd migrates its data as soon as the last member is upgraded."}
		case minor < p.Etcd.Minor:
			step.Notes = []string{fmt.Sprintf("etcd %s requires %s.%d or later on all members first.",
				formatMinor(EtcdMajor, minor+1), oldest.minorString(), rule.MinPatch)}
		}
		p.addStep(current, step)
	}
}

// chooseEtcdRelease returns the release to use for a minor version. Unless it is the target, it allows the upgrade to
// the next minor version.
func (p *planner) chooseEtcdRelease(minor uint) (Release, error) {
	if minor == p.Etcd.Minor {
		return p.Etcd, nil
	}
	name := formatMinor(EtcdMajor, minor)
	rule, hasRule := guard.EtcdPatchRules[name]
	if via, isChosen := p.findVia(EtcdMajor, minor); isChosen {
		if via.Patch < rule.MinPatch {
			return via, refuse("--via %s is too old to upgrade from; use %s or later", via, rule.Recommended)
		}
		return via, nil
	}
	if hasRule {
		return ParseRelease(rule.Recommended)
	}
	p.warn("the plan passes through etcd %[1]s.0; to use the latest patch release instead, add --via %[1]s.PATCH", name)
	return Release{Major: EtcdMajor, Minor: minor}, nil
}
