package upgrade

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// kubernetesComponents lists the components that share the version of Kubernetes and accept --emulated-version. A cloud
// controller manager has its provider's version.
var kubernetesComponents = []string{controlplane.APIServer, controlplane.ControllerManager, controlplane.Scheduler}

// instanceID identifies an instance across renderings.
type instanceID struct{ recipient, file, component string }

// instance is a component in a rendered manifest.
type instance struct {
	controlplane.Component
	recipient string
	manifest  render.Manifest
}

func (i instance) id() instanceID { return instanceID{i.recipient, i.manifest.File, i.Name} }

func (i instance) String() string {
	return fmt.Sprintf("%s (Pod %s of %s)", i.Name, i.manifest, i.recipient)
}

// findInstances returns the instances of the named components in a stable order, except those of omitted recipients.
func findInstances(fleet Fleet, names ...string) (found []instance) {
	for _, recipient := range slices.Sorted(maps.Keys(fleet.Sets)) {
		if fleet.isOmitted[recipient] {
			continue
		}
		for _, manifest := range fleet.Sets[recipient] {
			for _, component := range controlplane.Detect(manifest.Pod) {
				if slices.Contains(names, component.Name) {
					found = append(found, instance{Component: component, recipient: recipient, manifest: manifest})
				}
			}
		}
	}
	return found
}

// state holds the properties of an instance that an upgrade changes.
type state struct {
	release Release
	// emulated is the minor version in --emulated-version, or 0 if the flag is not set.
	emulated uint
	// image is empty unless the operator has named the image that a step sets.
	image string
}

// effectiveMinor returns the minor version whose APIs and storage formats the instance uses.
func (s state) effectiveMinor() uint { return cmp.Or(s.emulated, s.release.Minor) }

func (s state) isEmulating() bool { return s.effectiveMinor() < s.release.Minor }

// readState returns the state of an instance, or a refusal if its version is unknown.
func (i instance) readState() (state, error) {
	release, err := ParseRelease(i.Release())
	if err != nil {
		return state{}, refuse("the version of %s is unknown, because the image %q has no tag with a patch number; "+
			"commit the exact tag of the running release first", i, i.Container.Image)
	}
	if i.Name == controlplane.Etcd {
		return state{release: release}, nil
	}
	if value := strings.Join(i.Values(emulationFlagName), ","); !controlplane.IsResolved(value) {
		return state{}, refuse("%s takes --%s from %s, which can only be resolved on the node; write the version in the flag",
			i, emulationFlagName, value)
	}
	return state{release: release, emulated: emulatedMinor(i.Component)}, nil
}

func emulatedMinor(c controlplane.Component) uint {
	if v := c.EmulatedVersion(); v != nil {
		return v.Minor()
	}
	return 0
}

// states holds the states of some instances.
type states map[instanceID]state

func readStates(instances []instance) (states, error) {
	all := states{}
	for _, i := range instances {
		s, err := i.readState()
		if err != nil {
			return nil, err
		}
		all[i.id()] = s
	}
	return all, nil
}

// releases returns the releases of the instances, oldest first.
func (all states) releases() (releases []Release) {
	for _, s := range all {
		releases = append(releases, s.release)
	}
	slices.SortFunc(releases, func(a, b Release) int { return cmp.Or(a.compare(b), cmp.Compare(a.Suffix, b.Suffix)) })
	return releases
}

// lowestEffectiveMinor returns the lowest effective minor version. It returns 0 if there are no instances.
func (all states) lowestEffectiveMinor() (lowest uint) {
	for _, s := range all {
		if lowest == 0 || s.effectiveMinor() < lowest {
			lowest = s.effectiveMinor()
		}
	}
	return lowest
}

// splitAPIServers returns the states of the API servers, and those of the other components.
func (all states) splitAPIServers() (servers, others states) {
	servers = maps.Clone(all)
	maps.DeleteFunc(servers, func(id instanceID, _ state) bool { return id.component != controlplane.APIServer })
	others = maps.Clone(all)
	maps.DeleteFunc(others, func(id instanceID, _ state) bool { return id.component == controlplane.APIServer })
	return servers, others
}

// changedBy returns the new state of each instance that change modifies.
func (all states) changedBy(change func(state) state) states {
	changed := states{}
	for id, s := range all {
		if next := change(s); next != s {
			changed[id] = next
		}
	}
	return changed
}
