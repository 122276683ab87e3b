package repocmd

import (
	"cmp"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/kustomize/api/konfig"
	"sigs.k8s.io/kustomize/api/types"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// unmatched finds images and patches of kustomizations that have no effect. kustomize ignores them, so a mistyped name would go unnoticed.
type unmatched struct {
	tree    fs.FS
	entries []*unmatchedEntry
}

type unmatchedEntry struct {
	finding
	matched bool // for one of the overlays that use the file
}

// warn checks the overlays that could be rendered. Their Pods are in sets.
func (u *unmatched) warn(fleet nodeselect.Fleet, sets map[string]render.Manifests, into *findings) {
	for _, overlay := range fleet.Overlays {
		if set, is := sets[overlay.Path]; is {
			u.folder(overlay.Path, set, nil, false)
			for _, warning := range set.Warnings() {
				into.add("", "", finding{File: warning.File, Line: warning.Line, Field: warning.Field, Message: warning.Message})
			}
		}
	}
	for _, entry := range u.entries {
		if !entry.matched {
			into.add("", "", entry.finding)
		}
	}
}

// folder checks a kustomization and those below it. They get the images of those above, and whether those change names.
func (u *unmatched) folder(dir string, set render.Manifests, above []types.Image, named bool) {
	file, doc, k := u.read(dir)
	if file == "" {
		return
	}
	named = named || k.NamePrefix != "" || k.NameSuffix != ""
	for i, image := range k.Images {
		made := cmp.Or(image.NewName, image.Name)
		again := slices.ContainsFunc(above, func(a types.Image) bool { return a.Name == made })
		u.entry(file, doc, fmt.Sprintf("images[%d]", i), again || hasImage(set, made), "no container has the image %q, so this changes nothing; images are compared without tag and digest, and with their registry", image.Name)
	}
	for i, patch := range k.Patches {
		if target := patch.Target; target != nil && target.Name != "" && target.LabelSelector == "" && target.AnnotationSelector == "" {
			u.entry(file, doc, fmt.Sprintf("patches[%d]", i), named || hasPod(set, target) || u.takesName(dir, patch), "no Pod is called %q, so this changes nothing", target.Name)
		}
	}
	above = slices.Concat(above, k.Images)
	for _, below := range slices.Concat(k.Resources, k.Components) {
		u.folder(path.Join(dir, below), set, above, named)
	}
}

func (u *unmatched) entry(file string, doc strictyaml.Document, field string, matched bool, format string, args ...any) {
	i := slices.IndexFunc(u.entries, func(e *unmatchedEntry) bool { return e.File == file && e.Field == field })
	if i < 0 {
		i = len(u.entries)
		u.entries = append(u.entries, &unmatchedEntry{finding: finding{File: file, Line: doc.Near(field), Field: field, Message: fmt.Sprintf(format, args...)}})
	}
	u.entries[i].matched = u.entries[i].matched || matched
}

// read returns the kustomization of a folder, and no file if there is none that can be read. Such a mistake was reported before.
func (u *unmatched) read(dir string) (file string, doc strictyaml.Document, k types.Kustomization) {
	for _, name := range konfig.RecognizedKustomizationFileNames() {
		content, err := fs.ReadFile(u.tree, path.Join(dir, name))
		if err != nil {
			continue
		}
		if doc, err = strictyaml.Single(content); err == nil && strictyaml.Decode(content, &k) == nil {
			file = path.Join(dir, name)
		}
	}
	return file, doc, k
}

func hasImage(set render.Manifests, name string) bool {
	return slices.ContainsFunc(set, func(m render.Manifest) bool {
		for _, container := range slices.Concat(m.Pod.Spec.InitContainers, m.Pod.Spec.Containers) {
			image, _, _ := strings.Cut(container.Image, "@")
			if colon := strings.LastIndex(image, ":"); colon > strings.LastIndex(image, "/") {
				image = image[:colon]
			}
			if image == name {
				return true
			}
		}
		return false
	})
}

// takesName reports whether a patch deletes its Pods, as perch init writes it for a node that lacks one of base, or gives them other names.
func (u *unmatched) takesName(dir string, patch types.Patch) bool {
	text := []byte(patch.Patch)
	if patch.Path != "" {
		text, _ = fs.ReadFile(u.tree, path.Join(dir, patch.Path)) //nolint:errcheck // render has read it
	}
	docs, _ := strictyaml.Documents(text)
	return patch.Options != nil && patch.Options.AllowNameChange || slices.ContainsFunc(docs, func(d strictyaml.Document) bool {
		verb, _ := d.Scalar("$patch")
		takes := verb == "delete"
		for i := range d.Len("") {
			at, _ := d.Scalar(fmt.Sprintf("[%d].path", i))
			takes = takes || at == "/metadata/name"
		}
		return takes
	})
}

// hasPod selects as kustomize does (api/types/selector.go): the whole name has to match.
func hasPod(set render.Manifests, target *types.Selector) bool {
	name, err := regexp.Compile("^(?:" + target.Name + ")$")
	if err != nil || target.Kind != "" && target.Kind != "Pod" {
		return true // that is none of ours
	}
	return slices.ContainsFunc(set, func(m render.Manifest) bool { return name.MatchString(m.Name) })
}
