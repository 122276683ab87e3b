package fakes

// This file has what an agent asks of its node: the health of Pods, their images, and the end of a Pod.

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
)

// How long a health check takes, which is an operator's setting.
const (
	look      = 5 * time.Second
	soak      = 10 * time.Second
	deadline  = 2 * time.Minute
	mostBlind = 4 * time.Minute
)

var (
	errNoRegistry = errors.New("the registry does not answer")
	errBlind      = errors.New("the kubelet does not answer")
	errBroken     = errors.New("the Pod hangs, whatever is in it")
	errLeaving    = errors.New("no Pod can be judged while the machine shuts down")
)

// pulling is how long the images of a Pod take.
const pulling = 12 * time.Second

// Pull is images.Puller.Ensure.
func (k *Kubelet) Pull(ctx context.Context, set render.Manifests) error {
	k.pulls(1)
	defer k.pulls(-1)
	for _, manifest := range set {
		k.mutex.Lock()
		k.observe()
		there := k.images[manifest.Digest]
		k.mutex.Unlock()
		if there {
			continue
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(pulling + k.Slower):
		}
		k.mutex.Lock()
		away := time.Now().Before(k.noImages)
		k.images[manifest.Digest] = k.images[manifest.Digest] || !away
		k.mutex.Unlock()
		if away {
			return fmt.Errorf("image of %s: %w", manifest, errNoRegistry)
		}
	}
	return nil
}

// Answers is health.Node.Answers.
func (k *Kubelet) Answers(context.Context, render.Manifests) error {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	switch {
	case k.off:
		return errBlind
	case k.leaving:
		return errLeaving
	}
	return nil
}

// UnhealthyPods is health.Node.UnhealthyPods.
func (k *Kubelet) UnhealthyPods(ctx context.Context, set render.Manifests) (map[string]string, error) {
	if err := k.Answers(ctx, nil); err != nil {
		return nil, err
	}
	unhealthy := map[string]string{}
	for _, manifest := range set {
		if err := k.runs(manifest); err != nil {
			unhealthy[manifest.File] = err.Error()
		}
	}
	return unhealthy, nil
}

func (k *Kubelet) runs(manifest render.Manifest) error {
	k.mutex.Lock()
	k.observe()
	p := k.pods[manifest.File]
	isThis := p != nil && p.shows(manifest)
	k.mutex.Unlock()
	if !isThis {
		return fmt.Errorf("the Pod %s is another one", manifest)
	}
	return k.Healthy(manifest.File)
}

// Wait is health.Node.Wait.
func (k *Kubelet) Wait(ctx context.Context, want health.Want) error {
	patience, dark := deadline+want.Ending, mostBlind
	if want.Patience > 0 {
		patience, dark = want.Patience+want.Ending, want.Patience+want.Ending
	}
	var seen, blind, healthy time.Duration
	for {
		problem := k.Answers(ctx, nil)
		if problem != nil {
			blind, healthy = blind+look, 0
			if blind >= dark {
				return problem
			}
		} else if problem = k.runsAll(want); problem != nil {
			seen, healthy = seen+look, 0
			if seen >= patience {
				return &health.UnhealthyError{Reason: fmt.Sprintf("not healthy after %s: %v", patience, problem)}
			}
		} else if healthy += look; healthy > soak {
			return nil
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(look + k.Slower):
		}
	}
}

func (k *Kubelet) runsAll(want health.Want) error {
	for _, manifest := range want.Running {
		if err := k.runs(manifest); err != nil {
			return err
		}
	}
	for _, manifest := range want.Gone {
		if found, _ := k.Runs(manifest.File); found.Digest == manifest.Digest && found.Stamp == manifest.Stamp {
			return fmt.Errorf("the Pod %s is still there", manifest)
		}
	}
	return nil
}

// Ending is health.Node.Ending.
func (k *Kubelet) Ending(ctx context.Context, old render.Manifest, write func() error) (bool, error) {
	found, _ := k.Runs(old.File)
	if err := write(); err != nil || found.Stamp != old.Stamp {
		return false, err
	}
	k.Runs(old.File) //nolint:errcheck // it ends its Pod
	select {
	case <-ctx.Done():
		return false, nil
	case <-time.After(ending + k.Slower):
		return k.Answers(ctx, nil) == nil, nil
	}
}
