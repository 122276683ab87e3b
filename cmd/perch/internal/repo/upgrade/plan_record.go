package upgrade

import (
	"maps"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// planRecord adds the one step that sets the images to the releases that another tool has installed. Nodes would wait at any
// step in between, because it would undo a part of that upgrade. No flag changes, so that no Pod restarts.
func (p *planner) planRecord() error {
	step := Step{IsRecord: true, desired: states{}}
	var names []string
	for _, target := range []struct {
		name       string
		release    Release
		components []string
	}{
		{"Kubernetes", p.Kubernetes, kubernetesComponents},
		{"etcd", p.Etcd, []string{controlplane.Etcd}},
	} {
		if target.release.IsZero() {
			continue
		}
		current, err := p.readCurrent(target.release, target.components...)
		if err != nil {
			return err
		}
		if changed := current.changedBy(raiseTo(target.release)); len(changed) > 0 {
			maps.Copy(step.desired, changed)
			names = append(names, target.name+" "+target.release.String())
		}
	}
	if len(names) > 0 {
		step.Subject = "Record the upgrade to " + strings.Join(names, " and ")
		step.Notes = []string{"Push it only after the other tool has upgraded all control-plane nodes."}
		p.plan.Steps = []Step{step}
	}
	return nil
}
