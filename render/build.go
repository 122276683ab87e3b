package render

import (
	"context"
	"errors"
	"fmt"
	"path"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/kustomize/kyaml/openapi"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// buildSemaphore allows one build at a time, because kustomize keeps its OpenAPI schema in global variables.
var buildSemaphore = make(chan struct{}, 1)

// runBuild runs kustomize on an overlay in memory.
//
// kustomize takes no context and cannot be canceled. If ctx is done first, the goroutine keeps running. It touches only
// its own memory and keeps holding buildSemaphore, so there is never a second one. Until it finishes, each later build
// fails when its own context is done. The input limits make this unlikely.
func runBuild(ctx context.Context, memory memoryTree, overlay string, run runFunc) (resmap.ResMap, error) {
	select {
	case buildSemaphore <- struct{}{}:
	case <-ctx.Done():
		return nil, transientError{fmt.Errorf("wait for the previous build to finish: %w", context.Cause(ctx))}
	}
	type result struct {
		objects resmap.ResMap
		err     error
	}
	done := make(chan result, 1)
	go func() {
		defer func() { <-buildSemaphore }()
		objects, err := runWithRecover(memory, overlay, run)
		done <- result{objects, err}
	}()
	select {
	case r := <-done:
		return r.objects, r.err
	case <-ctx.Done():
		return nil, transientError{fmt.Errorf("kustomize did not finish: %w", context.Cause(ctx))}
	}
}

// transientError is an error that is not known to be caused by the repository, such as a timeout.
type transientError struct{ error }

func (e transientError) Unwrap() error { return e.error }

// runFunc runs kustomize. Tests substitute functions that are slow or panic.
type runFunc func(filesys.FileSystem, string) (resmap.ResMap, error)

func runKustomize(memory filesys.FileSystem, dir string) (resmap.ResMap, error) {
	// Reset the schema, because one left by an earlier build would affect how lists are merged.
	openapi.ResetOpenAPI()
	return buildObjects(memory, dir)
}

func buildObjects(memory filesys.FileSystem, dir string) (resmap.ResMap, error) {
	objects, err := krusty.MakeKustomizer(&krusty.Options{
		Reorder:          krusty.ReorderOptionNone,
		LoadRestrictions: types.LoadRestrictionsRootOnly,
		PluginConfig:     types.DisabledPluginConfig(),
	}).Run(memory, dir)
	if err != nil {
		return nil, err
	}
	for _, object := range objects.Resources() {
		makeEncodable(object)
	}
	return objects, nil
}

// runWithRecover calls run and turns a panic into an error, because kustomize panics on some unexpected input.
func runWithRecover(memory memoryTree, overlay string, run runFunc) (objects resmap.ResMap, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("kustomize panicked: %v", r)
		}
	}()
	objects, err = run(memory.files, path.Join(memory.root, toMemoryPath(overlay)))
	if err != nil && !errors.As(err, new(transientError)) {
		// Reduce the message to one line and restore the repository paths.
		err = fmt.Errorf("kustomize: %s", sanitize.TruncateMiddle(memory.restorePaths(sanitize.OneLine(err.Error())), maxErrorBytes))
	}
	return objects, err
}

// maxErrorBytes limits the length of a kustomize error, which can contain whole objects.
const maxErrorBytes = 4000
