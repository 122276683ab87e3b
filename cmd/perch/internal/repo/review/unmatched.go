package review

import (
	"cmp"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/kustomize/api/konfig"
	"sigs.k8s.io/kustomize/api/types"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render"
)

// unmatchedChecker finds the images and patches in kustomizations that match nothing. kustomize silently ignores them, so
// a mistyped name would go unnoticed.
type unmatchedChecker struct {
	tree    fs.FS
	entries []*kustomizationEntry
}

type kustomizationEntry struct {
	Finding
	matched bool // The entry has an effect in at least one overlay that includes its file.
}

// warnAboutIneffectiveEntries reports the warnings of rendering, and the kustomization entries that match nothing.
func warnAboutIneffectiveEntries(c *comparison) {
	sets := map[string]render.Manifests{}
	for _, result := range c.after.listValidResults() {
		for _, m := range result.Manifests {
			sets[m.Overlay] = append(sets[m.Overlay], m)
		}
	}
	u := &unmatchedChecker{tree: c.after.revision.Files}
	for _, overlay := range c.after.File.Overlays {
		if set, isRendered := sets[overlay.Path]; isRendered {
			u.checkKustomization(overlay.Path, set, nil, false)
			for _, warning := range set.Warnings() {
				c.warnings.add(Finding{File: warning.File, Line: warning.Line, Field: warning.Field, Message: warning.Message})
			}
		}
	}
	for _, entry := range u.entries {
		if !entry.matched {
			c.warnings.add(entry.Finding)
		}
	}
}

// checkKustomization checks the kustomization in dir and those that it includes. parentImages holds the image overrides
// of the including kustomizations, and isRenamed is true if any of them adds a name prefix or suffix.
func (u *unmatchedChecker) checkKustomization(dir string, set render.Manifests, parentImages []types.Image, isRenamed bool) {
	file, doc, k := u.readKustomization(dir)
	if file == "" {
		return
	}
	isRenamed = isRenamed || k.NamePrefix != "" || k.NameSuffix != ""
	for i, image := range k.Images {
		newName := cmp.Or(image.NewName, image.Name)
		isOverridden := slices.ContainsFunc(parentImages, func(parent types.Image) bool { return parent.Name == newName })
		hasVariable := strings.Contains(newName, "${") // The rendered name differs between nodes.
		u.recordEntry(file, doc, fmt.Sprintf("images[%d]", i), isOverridden || hasVariable || hasImage(set, newName),
			"no container uses image %q, so this entry has no effect; the name must include the registry, but no tag or digest", image.Name)
	}
	for i, patch := range k.Patches {
		target := patch.Target
		if target == nil || target.Name == "" {
			continue
		}
		if target.LabelSelector != "" || target.AnnotationSelector != "" {
			continue
		}
		matched := isRenamed || hasPod(set, target) || u.isDeleteOrRename(dir, patch)
		u.recordEntry(file, doc, fmt.Sprintf("patches[%d]", i), matched, "no Pod is named %q, so this patch has no effect", target.Name)
	}
	parentImages = slices.Concat(parentImages, k.Images)
	for _, child := range slices.Concat(k.Resources, k.Components) {
		u.checkKustomization(path.Join(dir, child), set, parentImages, isRenamed)
	}
}

func (u *unmatchedChecker) recordEntry(file string, doc strictyaml.Document, field string, matched bool, format string, args ...any) {
	i := slices.IndexFunc(u.entries, func(e *kustomizationEntry) bool { return e.File == file && e.Field == field })
	if i < 0 {
		i = len(u.entries)
		u.entries = append(u.entries, &kustomizationEntry{Finding: Finding{File: file, Line: doc.NearestLine(field), Field: field, Message: fmt.Sprintf(format, args...)}})
	}
	u.entries[i].matched = u.entries[i].matched || matched
}

// readKustomization reads the kustomization in dir. The file name is empty if there is no readable kustomization, which
// rendering has already reported.
func (u *unmatchedChecker) readKustomization(dir string) (file string, doc strictyaml.Document, k types.Kustomization) {
	for _, name := range konfig.RecognizedKustomizationFileNames() {
		content, err := fs.ReadFile(u.tree, path.Join(dir, name))
		if err != nil {
			continue
		}
		if doc, err = strictyaml.ParseSingle(content); err == nil && strictyaml.Decode(content, &k) == nil {
			file = path.Join(dir, name)
		}
	}
	return file, doc, k
}

func hasImage(set render.Manifests, name string) bool {
	runsImage := func(c corev1.Container) bool { return controlplane.TrimTagAndDigest(c.Image) == name }
	return slices.ContainsFunc(set, func(m render.Manifest) bool {
		return slices.ContainsFunc(slices.Concat(m.Pod.Spec.InitContainers, m.Pod.Spec.Containers), runsImage)
	})
}

// isDeleteOrRename reports whether a patch deletes or renames its target. perch init generates a delete patch for a node
// that does not run a Pod of the base.
func (u *unmatchedChecker) isDeleteOrRename(dir string, patch types.Patch) bool {
	text := []byte(patch.Patch)
	if patch.Path != "" {
		text, _ = fs.ReadFile(u.tree, path.Join(dir, patch.Path)) //nolint:errcheck // Rendering has already read the file.
	}
	if patch.Options != nil && patch.Options.AllowNameChange {
		return true
	}
	docs, _ := strictyaml.ParseDocuments(text)
	return slices.ContainsFunc(docs, func(d strictyaml.Document) bool {
		if directive, _ := d.Scalar("$patch"); directive == "delete" {
			return true
		}
		for i := range d.Len("") {
			if pointer, _ := d.Scalar(fmt.Sprintf("[%d].path", i)); pointer == "/metadata/name" {
				return true
			}
		}
		return false
	})
}

// hasPod reports whether target selects a Pod in set. As in kustomize, the pattern must match the whole name
// (api/types/selector.go).
func hasPod(set render.Manifests, target *types.Selector) bool {
	name, err := regexp.Compile("^(?:" + target.Name + ")$")
	isOtherKind := target.Kind != "" && target.Kind != "Pod"
	if err != nil || isOtherKind {
		return true // Such targets are outside the scope of this check.
	}
	return slices.ContainsFunc(set, func(m render.Manifest) bool { return name.MatchString(m.Name) })
}
