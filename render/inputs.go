package render

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"

	"sigs.k8s.io/kustomize/api/konfig"
	"sigs.k8s.io/kustomize/api/types"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// ListInputs returns the sorted names of the files that rendering the overlays would read or look for, whether or not they
// exist. Two trees that agree on these files render to the same manifests, provided that they have the same fleet file.
//
// It reads only kustomizations, and does not run kustomize. Invalid content is not an error, because rendering reports it.
func ListInputs(ctx context.Context, tree fs.FS, overlays []string) ([]string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, defaultLimits.timeout, errRenderTimeout)
	defer cancel()
	src := newTreeReader(ctx, tree, defaultLimits)
	inputs := map[string]bool{}
	for pending := slices.Clone(overlays); len(pending) > 0; pending = pending[1:] {
		name := pending[0]
		if inputs[name] {
			continue
		}
		mode, err := src.fileType(name)
		if errors.Is(err, errOutsideRepository) {
			continue
		}
		inputs[name] = true
		if errors.Is(err, fs.ErrNotExist) || errors.As(err, new(inputError)) {
			// The name may be that of a directory that has yet to be added.
			for _, file := range listKustomizationFiles(name) {
				inputs[file] = true
			}
			continue
		}
		if err != nil {
			return nil, err
		}
		if !mode.IsDir() {
			continue
		}
		for _, file := range listKustomizationFiles(name) {
			inputs[file] = true
			targets, err := src.listTargets(file)
			if err != nil {
				return nil, err
			}
			pending = append(pending, targets...)
		}
	}
	return slices.Sorted(maps.Keys(inputs)), nil
}

func listKustomizationFiles(dir string) (files []string) {
	for _, name := range konfig.RecognizedKustomizationFileNames() {
		files = append(files, path.Join(dir, name))
	}
	return files
}

// listTargets returns the files and directories that a kustomization refers to, or nil if it is missing or invalid.
func (s *treeReader) listTargets(file string) (targets []string, err error) {
	if mode, err := s.fileType(file); err != nil || mode.IsDir() {
		return nil, context.Cause(s.ctx) // The caller has listed the directory, so the file itself is at fault.
	}
	content, err := fs.ReadFile(s.tree, file)
	if err != nil {
		return nil, err
	}
	var k types.Kustomization
	if _, err := strictyaml.DecodeAnyCase(content, &k); err != nil {
		return nil, nil //nolint:nilerr // Rendering stops at this file too.
	}
	for _, ref := range listReferences(&k) {
		if !ref.isInline() && describeInvalidPath(ref.value) == "" {
			targets = append(targets, path.Join(path.Dir(file), ref.value))
		}
	}
	return targets, context.Cause(s.ctx)
}
