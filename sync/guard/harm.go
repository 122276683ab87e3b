package guard

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
)

// This file judges settings with which the control plane stays healthy while the cluster suffers, so that no rollback would
// follow. These rules are not part of Check, which also judges repairs and the hops between barriers.

// settingFinder returns an objection for each harmful setting of a node. It skips the files that it cannot read.
type settingFinder func(set render.Manifests, read FileReader) []Objection

// settingFinders lists the rules that need no earlier revision.
var settingFinders = []settingFinder{
	findFoldedFlags,
	findPodSecurityDefaults,
	findUnmountedEgressSockets,
	findSharedSchedulerLeases,
	findShortGracePeriods,
}

// CheckHarm returns the objections to the harmful settings that a commit gives the control plane of a node.
func CheckHarm(c Change) []Objection {
	return c.selectIntroduced(func(before render.Manifests) []Objection {
		objections := slices.Concat(
			checkPrivilegedPods(before, c.After),
			checkDroppedFlags(before, c.After),
			checkDroppedMounts(before, c.After),
			checkImageDigests(before, c.After),
			checkSharedMember(before, c.After),
		)
		for _, find := range settingFinders {
			objections = append(objections, c.findNewSettings(before, find)...)
		}
		return objections
	})
}

// ListHarmfulSettings returns the settings of a node that CheckHarm would refuse if they were new. Each objection names its
// Pod, and its reason can serve as a warning.
func ListHarmfulSettings(set render.Manifests, read FileReader) (objections []Objection) {
	for _, find := range settingFinders {
		objections = append(objections, find(set, read)...)
	}
	return objections
}

// selectIntroduced returns the objections for which a commit is responsible. check compares the result of the change with
// earlier Pods. Those are both the installed and the confirmed ones, because a manual edit makes them differ.
func (c Change) selectIntroduced(check func(before render.Manifests) []Objection) (introduced []Objection) {
	if c.IsRemedy || c.IsDriftRepair {
		return nil
	}
	installed := slices.Concat(c.Before, c.Stopped)
	// An adopted Pod takes the settings that the repository already has, and so does a component that is new to the node.
	established := slices.DeleteFunc(slices.Clone(installed), func(m render.Manifest) bool { return slices.Contains(c.Adopted, m.File) })
	for _, o := range check(installed) {
		if !hasKnownFlags(established, o.component) || !hasKnownFlags(c.After, o.component) {
			continue
		}
		isConfirmed := hasKnownFlags(c.Confirmed, o.component) && !slices.ContainsFunc(check(c.Confirmed), o.hasSameCause)
		if !isConfirmed {
			introduced = appendUnique(introduced, o)
		}
	}
	return introduced
}

// findNewSettings returns the findings that only the result of the change has. If an earlier file cannot be read, the commit
// may merely move its content into the repository.
func (c Change) findNewSettings(before render.Manifests, find settingFinder) []Objection {
	read := c.ReadFile
	if read == nil {
		read = ReadRenderedFile
	}
	var hasUnreadableFile bool
	preexisting := find(before, func(m render.Manifest, container corev1.Container, file string) ([]byte, error) {
		data, err := read(m, container, file)
		if err != nil {
			hasUnreadableFile = true
		}
		return data, err
	})
	if hasUnreadableFile {
		return nil
	}
	return slices.DeleteFunc(find(c.After, read), func(o Objection) bool { return slices.ContainsFunc(preexisting, o.hasSameCause) })
}

// hasKnownFlags reports whether a node runs a component, and its manifests show all of the component's flags.
func hasKnownFlags(set render.Manifests, component string) bool {
	instances := findInstances(withoutStandIns(set), component)
	return len(instances) > 0 && !slices.ContainsFunc(instances, func(p instance) bool { return p.settings.IncompleteReason != "" })
}

// harm identifies a harmful setting across revisions, in which its Pod may have another name.
type harm struct {
	component string
	// detail distinguishes the findings of one rule for one component. It may quote a Secret, so it is never printed.
	detail string
}

// attribute returns the objection as one to a setting of a Pod.
func (o Objection) attribute(pod string, cause harm) Objection {
	o.Pod = pod
	o.harm = cause
	return o
}

func (o Objection) hasSameCause(other Objection) bool {
	return o.Rule == other.Rule && o.harm == other.harm
}
