package upgrade

import (
	"maps"
	"strings"

	corev1 "k8s.io/api/core/v1"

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
		changed := current.changedBy(raiseTo(target.release))
		if err := p.setImages(changed, current, target.release, target.components); err != nil {
			return err
		}
		if len(changed) > 0 {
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

// setImages adds the images that the operator has named to the changed states.
func (p *planner) setImages(changed, current states, target Release, components []string) error {
	for _, i := range findInstances(p.fleet, components...) {
		image, isNamed := p.Images[i.Name]
		if !isNamed {
			continue
		}
		release, err := ParseRelease(controlplane.Component{Container: corev1.Container{Image: image}}.Release())
		if err != nil || release.compare(target) != 0 {
			return refuse("the image %s does not have the version %s", image, target)
		}
		delete(changed, i.id())
		if image != i.Container.Image {
			changed[i.id()] = state{release: release, emulated: current[i.id()].emulated, image: image}
		}
	}
	return nil
}
