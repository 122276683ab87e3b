package review

//lint:file-ignore SA1019 Repositories may use deprecated fields, which must also be checked.

import (
	"cmp"
	"fmt"
	"io/fs"
	"path"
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
	tree fs.FS
	// kustomizations, objectsByFile and scopeByBase are caches, because many overlays include the same directories.
	kustomizations map[string]*kustomization
	objectsByFile  map[string][]objectDocument
	scopeByBase    map[string]patchScope

	entries   []*kustomizationEntry
	entryByID map[[2]string]*kustomizationEntry
	// misdirected holds the patches whose settings reach a sidecar.
	misdirected []Finding
}

type kustomization struct {
	types.Kustomization
	file string
	doc  strictyaml.Document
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
	u := &unmatchedChecker{
		tree:           c.after.revision.Files,
		kustomizations: map[string]*kustomization{},
		objectsByFile:  map[string][]objectDocument{},
		scopeByBase:    map[string]patchScope{},
		entryByID:      map[[2]string]*kustomizationEntry{},
	}
	for _, overlay := range c.after.File.Overlays {
		if set, isRendered := sets[overlay.Path]; isRendered {
			u.checkImages(overlay.Path, set, nil)
			u.checkPatches(overlay.Path, &patchScope{}, set)
			for _, warning := range set.Warnings() {
				c.warnings.add(Finding{File: warning.File, Line: warning.Line, Field: warning.Field, Message: warning.Message})
			}
		}
	}
	for _, finding := range u.misdirected {
		c.warnings.add(finding)
	}
	for _, entry := range u.entries {
		if !entry.matched {
			c.warnings.add(entry.Finding)
		}
	}
}

// checkImages checks the images of the kustomization in dir and of those that it includes. parentImages holds the image
// overrides of the including kustomizations.
func (u *unmatchedChecker) checkImages(dir string, set render.Manifests, parentImages []types.Image) {
	k := u.readKustomization(dir)
	if k == nil {
		return
	}
	for i, image := range k.Images {
		newName := cmp.Or(image.NewName, image.Name)
		isOverridden := slices.ContainsFunc(parentImages, func(parent types.Image) bool { return parent.Name == newName })
		hasVariable := strings.Contains(newName, "${") // The rendered name differs between nodes.
		problem := ""
		if !isOverridden && !hasVariable && !hasImage(set, newName) {
			problem = fmt.Sprintf("no container uses image %q, so this entry has no effect; the name must include the registry, but no tag or digest", image.Name)
		}
		u.recordEntry(k, fmt.Sprintf("images[%d]", i), problem)
	}
	parentImages = slices.Concat(parentImages, k.Images, k.ImageTags)
	for _, child := range slices.Concat(k.listResources(), k.Components) {
		u.checkImages(path.Join(dir, child), set, parentImages)
	}
}

// recordEntry records the result of an entry in one overlay. The problem is empty if the entry has an effect there.
func (u *unmatchedChecker) recordEntry(k *kustomization, field, problem string) {
	id := [2]string{k.file, field}
	entry := u.entryByID[id]
	if entry == nil {
		entry = &kustomizationEntry{Finding: Finding{File: k.file, Line: k.doc.NearestLine(field), Field: field, Message: problem}}
		u.entryByID[id] = entry
		u.entries = append(u.entries, entry)
	}
	entry.matched = entry.matched || problem == ""
}

// readKustomization returns the kustomization in dir, or nil if dir is a file. Rendering has already read it.
func (u *unmatchedChecker) readKustomization(dir string) *kustomization {
	if k, isCached := u.kustomizations[dir]; isCached {
		return k
	}
	u.kustomizations[dir] = nil
	for _, name := range konfig.RecognizedKustomizationFileNames() {
		k := &kustomization{file: path.Join(dir, name)}
		content, err := fs.ReadFile(u.tree, k.file)
		if err != nil {
			continue
		}
		if k.doc, err = strictyaml.DecodeAnyCase(content, &k.Kustomization); err == nil {
			u.kustomizations[dir] = k
		}
		break
	}
	return u.kustomizations[dir]
}

func (k *kustomization) listResources() []string {
	return slices.Concat(k.Resources, k.Bases)
}

func hasImage(set render.Manifests, name string) bool {
	runsImage := func(c corev1.Container) bool { return controlplane.TrimTagAndDigest(c.Image) == name }
	return slices.ContainsFunc(set, func(m render.Manifest) bool {
		return slices.ContainsFunc(slices.Concat(m.Pod.Spec.InitContainers, m.Pod.Spec.Containers), runsImage)
	})
}
