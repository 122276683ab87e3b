package explain

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// Detail is one difference between two versions of a Pod.
type Detail struct {
	// Subject is an image without its tag, a flag, or the path of another field.
	Subject string
	// Old and New are the tag or the flag's value. Each is nil where the flag is not set, and both are nil for a field.
	Old, New *string
}

// ListDetails returns the images, flags and other fields that a change replaces. It returns nil if a Pod is added or removed.
func ListDetails(change manifestdir.Change) (details []Detail) {
	if change.Old == nil || change.New == nil {
		return nil
	}
	fields := compareDocuments(change.Old.Content(), change.New.Content())
	explainField := func(field string) { fields = slices.DeleteFunc(fields, func(f string) bool { return f == field }) }
	for _, after := range change.New.Pod.Spec.Containers {
		oldContainers := change.Old.Pod.Spec.Containers
		i := slices.IndexFunc(oldContainers, func(c corev1.Container) bool { return c.Name == after.Name })
		if i < 0 {
			continue
		}
		before := oldContainers[i]
		path := "spec.containers[" + after.Name + "]"
		if before.Image != after.Image {
			details = append(details, compareImages(before.Image, after.Image))
			explainField(path + ".image")
		}
		oldFlags, oldWords := splitCommandLine(before)
		newFlags, newWords := splitCommandLine(after)
		flags := compareFlags(oldFlags, newFlags)
		details = append(details, flags...)
		if len(flags) > 0 && slices.Equal(oldWords, newWords) {
			explainField(path + ".command")
			explainField(path + ".args")
		}
	}
	changedFiles, _ := diffMountedFiles(change.Old, change.New)
	for _, field := range replaceVolumeFields(abbreviateFields(fields), changedFiles) {
		details = append(details, Detail{Subject: field})
	}
	return details
}

func compareImages(before, after string) Detail {
	oldName, oldVersion := splitImage(before)
	newName, newVersion := splitImage(after)
	if oldName != newName || oldVersion == "" || newVersion == "" {
		return Detail{Subject: "image", Old: &before, New: &after}
	}
	return Detail{Subject: newName[strings.LastIndex(newName, "/")+1:], Old: &oldVersion, New: &newVersion}
}

// splitImage separates the name of an image from its tag and digest. A colon before the last slash precedes a port.
func splitImage(image string) (name, version string) {
	start := strings.LastIndex(image, "/") + 1
	if i := strings.IndexAny(image[start:], ":@"); i >= 0 {
		return image[:start+i], image[start+i+1:]
	}
	return image, ""
}

// splitCommandLine returns the values of each long flag of a container, and the other words. Short flags count as other
// words, because a shell's -c takes a whole script.
func splitCommandLine(c corev1.Container) (flags map[string][]string, others []string) {
	flags = map[string][]string{}
	words := slices.Concat(c.Command, c.Args)
	isLong := func(flag controlplane.Flag) bool { return strings.HasPrefix(words[flag.Start], "--") }
	for _, flag := range controlplane.ParseFlags(words) {
		if !isLong(flag) {
			continue
		}
		// The name is shown as it is written, because other programs distinguish underscores from hyphens.
		name := words[flag.Start][:len("--")+len(flag.Name)]
		value := ""
		if flag.HasValue {
			value = flag.Value
		}
		flags[name] = append(flags[name], value)
	}
	return flags, controlplane.RemoveFlags(words, isLong)
}

func compareFlags(before, after map[string][]string) (details []Detail) {
	join := func(values []string) *string {
		if values == nil {
			return nil
		}
		return new(redactValue(strings.Join(values, " ")))
	}
	all := maps.Clone(before)
	maps.Copy(all, after)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if !slices.Equal(before[name], after[name]) {
			details = append(details, Detail{Subject: name, Old: join(before[name]), New: join(after[name])})
		}
	}
	return details
}
