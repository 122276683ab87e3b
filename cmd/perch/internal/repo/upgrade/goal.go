package upgrade

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// goal is the change that a step makes to one instance.
type goal struct {
	instance
	from, to state
	// image is the image after the step.
	image string
	// flags holds the flags that the step sets or removes.
	flags []flag
}

type goals []goal

// newGoals returns the goals of a step, or a refusal if a new image cannot be derived from the old one.
func newGoals(fleet Fleet, step Step) (all goals, warnings []string, err error) {
	for _, i := range findInstances(fleet, append([]string{controlplane.Etcd}, kubernetesComponents...)...) {
		desired, isChanged := step.desired[i.id()]
		if !isChanged {
			continue
		}
		g := goal{instance: i, to: desired, image: i.Container.Image}
		if g.from, err = i.readState(); err != nil {
			return nil, nil, err
		}
		all = append(all, g)
	}
	warnings = all.planFlags()
	for i := range all {
		if err := all[i].chooseImage(); err != nil {
			return nil, nil, err
		}
	}
	return all, warnings, nil
}

// chooseImage sets the new image, which has the registry and the tag style of the old one unless the step names it.
func (g *goal) chooseImage() error {
	if g.to.image != "" {
		g.image = g.to.image
		return nil
	}
	if !g.to.release.replaces(g.from.release) {
		g.to.release = g.from.release
		return nil
	}
	release, isPredictable := g.to.release.inStyleOf(g.from.release)
	if !isPredictable {
		return refuse("the tag of %s ends in %q, and the suffix for %s is unknown; pass the complete tag instead of %[3]s, "+
			"with --via if it is not the target", g.instance, g.from.release.Suffix, g.to.release)
	}
	g.to.release = release
	tagged, _, isPinned := strings.Cut(g.image, "@")
	g.image = strings.TrimSuffix(tagged, g.from.release.number()+g.from.release.Suffix) + release.number() + release.Suffix
	if isPinned {
		return refuse("the image of %s is pinned to a digest, which would keep the old release under the new tag; remove the digest, commit, "+
			"and run the command again, or make this step by hand: %s, and look up the new digest", g.instance, g.describe())
	}
	return nil
}

// describe returns the instructions for reaching the goal by hand.
func (g goal) describe() string {
	var actions []string
	if g.image != g.Container.Image {
		actions = append(actions, "set the image to "+g.image)
	}
	for _, f := range g.flags {
		actions = append(actions, f.describe())
	}
	return strings.Join(actions, " and ")
}

// imageReplacements maps the old images to the new ones.
func (all goals) imageReplacements() map[string]string {
	replacements := map[string]string{}
	for _, g := range all {
		if g.image != g.Container.Image {
			replacements[g.Container.Image] = g.image
		}
	}
	return replacements
}

// findIn returns the component of the goal in a rendering.
func (g goal) findIn(fleet Fleet) (controlplane.Component, bool) {
	manifest := fleet.Sets[g.recipient].Of(g.manifest.File)
	if manifest == nil {
		return controlplane.Component{}, false
	}
	return controlplane.Find(manifest.Pod, g.Name)
}

func (g goal) hasImageIn(fleet Fleet) bool {
	c, exists := g.findIn(fleet)
	return exists && c.Container.Image == g.image
}

func (g goal) hasFlagIn(fleet Fleet, f flag) bool {
	c, exists := g.findIn(fleet)
	return exists && f.isIn(c.Settings)
}

// findSideEffect describes a difference between two renderings that no goal calls for. It returns "" if there is none.
func (all goals) findSideEffect(before, after Fleet) string {
	if len(before.Sets) != len(after.Sets) || !slices.Equal(before.Overrides, after.Overrides) {
		return "the nodes, overlays or overrides of the fleet file"
	}
	for _, recipient := range slices.Sorted(maps.Keys(before.Sets)) {
		if len(before.Sets[recipient]) != len(after.Sets[recipient]) {
			return "the list of Pods of " + recipient
		}
		for _, old := range before.Sets[recipient] {
			edited := after.Sets[recipient].Of(old.File)
			if edited != nil && edited.Digest == old.Digest {
				continue
			}
			if edited == nil || before.isOmitted[recipient] || !all.allowChange(recipient, old, *edited) {
				return fmt.Sprintf("Pod %s of %s", old, before.describeRecipient(recipient))
			}
		}
	}
	return ""
}

// allowChange reports whether the goals account for all differences between two versions of a manifest.
func (all goals) allowChange(recipient string, old, edited render.Manifest) bool {
	// The intended changes are undone in a copy of the edited Pod, which must then equal the old one.
	pod := edited.Pod.DeepCopy()
	containers := listContainers(pod)
	oldContainers := listContainers(old.Pod)
	if len(containers) != len(oldContainers) {
		return false
	}
	components := controlplane.Detect(old.Pod)
	for n, container := range containers {
		oldContainer := oldContainers[n]
		isComponent := slices.ContainsFunc(components, func(c controlplane.Component) bool { return c.Container.Name == oldContainer.Name })
		// An entry in the images of a kustomization also applies to the other containers that use a component's image.
		if !isComponent && all.imageReplacements()[oldContainer.Image] == container.Image {
			container.Image = oldContainer.Image
		}
		i := slices.IndexFunc(all, func(g goal) bool {
			return g.recipient == recipient && g.manifest.File == old.File && g.Container.Name == oldContainer.Name
		})
		if i < 0 {
			continue
		}
		if container.Image == all[i].image {
			container.Image = oldContainer.Image
		}
		if all[i].changesOnlyFlags(*oldContainer, *container) {
			container.Command = oldContainer.Command
			container.Args = oldContainer.Args
		}
	}
	return equality.Semantic.DeepEqual(old.Pod, pod)
}

// changesOnlyFlags reports whether edited has the command line of old, except for some or all of the intended flags.
func (g goal) changesOnlyFlags(old, edited corev1.Container) bool {
	oldSettings := controlplane.ParseSettings(old)
	settings := controlplane.ParseSettings(edited)
	// The words alone do not reveal a flag that was inserted between another flag and its value.
	oldValues := oldSettings.All()
	values := settings.All()
	for _, f := range g.flags {
		isUnchanged := slices.Equal(oldSettings.Values(f.name), settings.Values(f.name))
		if !isUnchanged && !f.isIn(settings) {
			return false
		}
		delete(oldValues, f.name)
		delete(values, f.name)
	}
	hasSameWords := slices.Equal(omitFlags(old.Command, g.flags), omitFlags(edited.Command, g.flags)) &&
		slices.Equal(omitFlags(old.Args, g.flags), omitFlags(edited.Args, g.flags))
	return hasSameWords && maps.Equal(oldValues, values)
}

// listContainers returns pointers to all containers of a Pod.
func listContainers(pod *corev1.Pod) (all []*corev1.Container) {
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			all = append(all, &list[i])
		}
	}
	return all
}
