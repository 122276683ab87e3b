// Subject is perch without a kubelet, for the crash matrix: the real agent on real folders and a real repository, which
// syncs once or more often. The kubelet's part is played by functions that answer at once.
//
// It is built in the product's module, as the test says, and so with the product's own dependencies.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

// main prints the outcome of each sync. Whatever it is, it is no crash: the exit status is 1 only if there was no sync.
func main() {
	if len(os.Args) != 6 {
		fmt.Fprintln(os.Stderr, "usage: subject REPOSITORY STATE STATICPODPATH SYNCS REHEARSE")
		os.Exit(2)
	}
	syncs, err := strconv.Atoi(os.Args[4])
	if err == nil {
		err = sync(os.Args[1], os.Args[2], os.Args[3], syncs, os.Args[5] == "true")
	}
	if err != nil {
		fmt.Println("NoSync:", err)
		os.Exit(1)
	}
}

func sync(url, stateDir, manifests string, times int, rehearses bool) error {
	source, err := gitsrc.New(gitsrc.Config{URL: url, Ref: "main", Dir: filepath.Join(stateDir, "git")})
	if err != nil {
		return err
	}
	store, err := state.Open(stateDir)
	if err != nil {
		return err
	}
	log := logrus.New()
	dir := manifestdir.New(manifests)
	d := rollout.WithoutChecks(dir, volumes.New(filepath.Join(filepath.Dir(stateDir), "volumes")), store, log)
	d.Node, d.Mirrors = node{}, rollout.NoMirrors{}
	if rehearses {
		volumesDir := filepath.Join(filepath.Dir(stateDir), "volumes", "rehearsal")
		d.Rehearser = &rehearsal.Rehearser{Runner: temppod.Runner{Dir: dir, Node: node{}, Host: temppod.LocalHost{}, Log: log, MaxPods: 110, VolumesDir: volumesDir, Heartbeat: func() {}}}
	}
	// Faults are injected by the number of a system call, so the calls must not depend on how long a run takes.
	dir.AlwaysRead = true
	a := agent.New(agent.Dependencies{
		Host:       agent.NoHost,
		Poller:     &agent.Poller{Node: nodeselect.Node{Name: "n"}, Source: source, Store: store, Log: log, ManifestDir: manifests},
		Rollout:    rollout.New(d, rollout.Settings{VolumeCheckInterval: time.Hour}),
		Store:      store,
		Log:        log,
		Fleet:      agent.NoFleet,
		Node:       agent.Unobserved,
		Data:       agent.NoData,
		DirWatcher: &agent.Inotify{Path: manifests, Log: log},
		Heartbeat:  func(time.Duration) {},
	}, agent.Settings{})
	for range times {
		outcome, err := a.Sync(context.Background())
		fmt.Printf("%s: %v\n", outcome, err)
	}
	return store.Close()
}

// node finds a Pod unhealthy if its image ends in ":bad", and sees each Pod end.
type node struct{ rollout.UncheckedNode }

func (node) VolumesInUse(context.Context) ([]string, error) { return nil, nil }

func (node) Wait(_ context.Context, want health.DesiredState) error {
	for _, why := range unhealthy(want.Running) {
		return &health.UnhealthyError{Reason: why}
	}
	return nil
}

func (node) UnhealthyPods(_ context.Context, manifests render.Manifests) (map[string]string, error) {
	return unhealthy(manifests), nil
}

func (node) ReplaceAndAwaitTermination(_ context.Context, _ render.Manifest, write func() error) (bool, error) {
	err := write()
	return err == nil, err
}

// UpdatableUID has etcd updated in place wherever it can be. Any other Pod is replaced.
func (node) UpdatableUID(_ context.Context, inPlace render.Manifest) (string, error) {
	if inPlace.Name != "etcd" {
		return "", errors.New("it is to be replaced")
	}
	return "3a5f0c9d2b7e41668c0d9e8f7a6b5c4d", nil
}

func (node) CountPods(context.Context) (int, error)               { return 0, nil }
func (node) CheckCanStart(context.Context, render.Manifest) error { return nil }

// ExitedContainers makes a check command fail in the images that are unhealthy.
func (node) ExitedContainers(_ context.Context, manifest render.Manifest) (map[string]kubelet.Exit, error) {
	var exit kubelet.Exit
	if reason := unhealthy(render.Manifests{manifest})[manifest.File]; reason != "" {
		exit = kubelet.Exit{Code: 1, Log: reason}
	}
	return map[string]kubelet.Exit{manifest.Pod.Spec.Containers[0].Name: exit}, nil
}

func unhealthy(manifests render.Manifests) map[string]string {
	unhealthy := map[string]string{}
	for _, manifest := range manifests {
		if image := manifest.Pod.Spec.Containers[0].Image; strings.HasSuffix(image, ":bad") {
			unhealthy[manifest.File] = image + " does not start"
		}
	}
	return unhealthy
}

func (node) ObserveStart(context.Context, render.Manifest, string) kubelet.StartProgress {
	return kubelet.StartProgress{}
}
