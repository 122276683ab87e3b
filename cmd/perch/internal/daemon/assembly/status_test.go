package assembly

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
	"github.com/perch-gitops/perch/sync/volumes"
)

// confirmPods returns the configuration of a node that has confirmed a revision with the named Pods.
func confirmPods(t *testing.T, names ...string) (c config.AgentConfiguration) {
	t.Helper()
	c.State.Dir, c.Kubelet.StaticPodPath, c.Kubelet.RootDir = t.TempDir(), t.TempDir(), t.TempDir()
	revision := state.Revision{Source: state.SourceGit, Origin: state.Origin{Commit: "c1"}}
	for _, name := range names {
		text := "{apiVersion: v1, kind: Pod, metadata: {name: " + name + ", namespace: kube-system}, spec: {containers: [{name: a, image: a}]}}"
		manifest, err := render.Parse(name+".yaml", []byte("---\n"+text))
		if err != nil {
			t.Fatal(err)
		}
		revision.Manifests = append(revision.Manifests, manifest)
	}
	revision.Digest = revision.Manifests.Digest()
	store, err := state.Open(c.State.Dir)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // Everything has been written.
	log := logrus.New()
	log.SetOutput(io.Discard)
	r := rollout.New(rollout.WithoutChecks(manifestdir.New(c.Kubelet.StaticPodPath), volumes.New(t.TempDir()), store, log), rollout.Settings{})
	if _, err := r.Apply(t.Context(), revision, rollout.Options{Fleet: rollout.NoFleet{}, Caller: rollout.NoCaller{}}); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestReadStatus_IsNeverHealthyWithoutAManifest(t *testing.T) {
	reportReady := func(_ context.Context, installed render.Manifests) (report health.Report, _ error) {
		for _, m := range installed {
			report.Pods = append(report.Pods, health.PodReport{File: m.File, Known: true, Ready: true})
		}
		return report, nil
	}
	for name, c := range map[string]struct {
		change func(path string) error
		want   status.Health
	}{
		"in place":          {func(string) error { return nil }, status.Healthy},
		"removed":           {os.Remove, status.Unhealthy},
		"invalid":           {func(path string) error { return os.WriteFile(path, []byte("broken: ["), 0o600) }, status.Unhealthy},
		"directory removed": {func(path string) error { return os.RemoveAll(filepath.Dir(path)) }, status.Unknown},
	} {
		t.Run(name, func(t *testing.T) {
			node := confirmPods(t, "dns", "proxy")
			if err := c.change(filepath.Join(node.Kubelet.StaticPodPath, "proxy.yaml")); err != nil {
				t.Fatal(err)
			}
			if got, err := ReadStatus(t.Context(), node, reportReady); err != nil || got.Health != c.want {
				t.Errorf("the node is %s, want %s: %v", got.Health, c.want, err)
			}
		})
	}
}
