package jobs

import (
	"context"
	"errors"
	"slices"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
	"github.com/perch-gitops/perch/test/e2e/robustness/traffic"
)

func init() {
	register(Job{Name: "revert", Pod: testbed.APIServer, Steps: []Step{Write, NextWrite}, Run: revertDuringRollout})
}

// revertDuringRollout takes a good commit back as soon as the first node has replaced its manifest.
func revertDuringRollout(ctx context.Context, env Env) error {
	e := newGoodEdit(env, testbed.APIServer)
	seen := len(env.Recorder.ListManifestEvents())
	if _, err := env.Push(ctx, "Tune "+e.pod, e.command()); err != nil {
		return err
	}
	err := testbed.Await(ctx, func() error {
		if !slices.ContainsFunc(env.Recorder.ListManifestEvents()[seen:], func(e traffic.ManifestEvent) bool { return !e.IsTemporary }) {
			return errors.New("no node has started the change")
		}
		return nil
	})
	if err != nil {
		return err
	}
	revert, err := env.Commit(ctx, "git revert --no-edit HEAD")
	if err != nil {
		return err
	}
	return e.await(ctx, env, false, revert)
}
