package render

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/kustomize/kyaml/openapi"
	"sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// building is held by the one build that may run: kustomize keeps its OpenAPI schema in global variables.
var building = make(chan struct{}, 1)

// build runs kustomize on an overlay in memory.
//
// kustomize takes no context and cannot be stopped. If ctx ends first, its goroutine goes on: it uses only its own
// memory, and still holds building, so that there is never a second one. Until it ends, each later build fails when its
// own ctx ends. The limits on the input make that unlikely.
func build(ctx context.Context, memory filesys.FileSystem, overlay string, run runFunc) (resmap.ResMap, error) {
	select {
	case building <- struct{}{}:
	case <-ctx.Done():
		return nil, timeout{fmt.Errorf("wait for an earlier build that has not ended: %w", context.Cause(ctx))}
	}
	type result struct {
		objects resmap.ResMap
		err     error
	}
	done := make(chan result, 1)
	go func() {
		defer func() { <-building }()
		objects, err := recovered(memory, overlay, run)
		done <- result{objects, err}
	}()
	select {
	case r := <-done:
		return r.objects, r.err
	case <-ctx.Done():
		return nil, timeout{fmt.Errorf("kustomize did not end: %w", context.Cause(ctx))}
	}
}

// timeout is an error that is not the repository's fault, as far as can be told.
type timeout struct{ error }

func (t timeout) Unwrap() error { return t.error }

// runFunc is kustomize; a test puts something slow or something that panics in its place.
type runFunc func(filesys.FileSystem, string) (resmap.ResMap, error)

func kustomize(memory filesys.FileSystem, dir string) (resmap.ResMap, error) {
	// What an earlier build may have left behind decides how lists are merged.
	openapi.ResetOpenAPI()
	objects, err := krusty.MakeKustomizer(&krusty.Options{
		Reorder:          krusty.ReorderOptionNone,
		LoadRestrictions: types.LoadRestrictionsRootOnly,
		PluginConfig:     types.DisabledPluginConfig(),
	}).Run(memory, dir)
	if err != nil {
		return nil, err
	}
	for _, object := range objects.Resources() {
		object.YNode().Style = yaml.FlowStyle // see check: it is written and read again
	}
	return objects, nil
}

// recovered turns a panic into an error: kustomize panics on some unexpected input.
func recovered(memory filesys.FileSystem, overlay string, run runFunc) (objects resmap.ResMap, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("kustomize panicked: %v", r)
		}
	}()
	objects, err = run(memory, path.Join(mount, inMemory(overlay)))
	if err != nil && !errors.As(err, new(timeout)) {
		// One line, and the paths as they are in the repository.
		err = fmt.Errorf("kustomize: %s", sanitize.Middle(inTree(strings.ReplaceAll(sanitize.OneLine(err.Error()), mount+"/", "")), mostError))
	}
	return objects, err
}

// mostError is how long an error of kustomize may be, in bytes. It can hold whole objects.
const mostError = 4000
