package rollout_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

func TestStandIn_StartFollowsDriftPolicy(t *testing.T) {
	for name, tc := range map[string]struct {
		report bool
		want   string
	}{
		"drift: heal restores the file": {false, ".:53 {}"},
		"drift: report keeps the edit":  {true, "edited"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, facts := standsInFor(t)
				root := t.TempDir()
				m.Volumes, m.ReportDrift = volumes.New(root), tc.report
				m.rebuild()
				folder := configmap.Directory{Files: []configmap.File{{Path: "Corefile", Mode: 0o644, Data: []byte(".:53 {}")}}}
				next := withDNS(t, "c1", "dns:1", fmt.Sprintf("  annotations: {perch/stands-in-for: app=dns, %s: %q}\n# %s\n", configmap.Annotation, folder.Digest(), folder.Path()))
				next.Manifests[0].Volumes = []configmap.Directory{folder}
				m.apply(next, lifecycle.Confirmed)
				file := filepath.Join(root, folder.Digest(), "Corefile")
				if err := os.WriteFile(file, []byte("edited"), 0o644); err != nil {
					t.Fatal(err)
				}
				facts.APIServerDown = true
				for range 3 {
					m.look("other.yaml=o:1")
				}
				m.look("dns.yaml=dns:1 other.yaml=o:1")
				if got, err := os.ReadFile(file); string(got) != tc.want {
					t.Errorf("the file = %q, %v; want %q", got, err, tc.want)
				}
			})
		})
	}
}

// revisionWithVolume returns a revision of etcd and of a Pod that mounts one file, and the digest of that volume.
func revisionWithVolume(t *testing.T, commit, etcdImage, content string) (state.Revision, string) {
	t.Helper()
	volume := configmap.Directory{Files: []configmap.File{{Path: "config", Mode: 0o644, Data: []byte(content)}}}
	web := manifestOf(t, "web.yaml", fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: web, namespace: kube-system, annotations: {%s: %q}}\n"+
		"spec: {containers: [{name: c, image: web}]}\n# %s\n", configmap.Annotation, volume.Digest(), volume.Path()))
	web.Volumes = []configmap.Directory{volume}
	next := revision(commit, "etcd="+etcdImage)
	next.Manifests = append(next.Manifests, web)
	next.Digest = next.Manifests.Digest()
	return next, volume.Digest()
}

func TestVolumes_AreRestoredWhileChangeBlocks(t *testing.T) {
	// Each case calls isBlocked from a step of the change, and blocks for as long as it returns true.
	block := func(isBlocked func() bool) {
		for isBlocked() {
			time.Sleep(time.Second)
		}
	}
	for name, test := range map[string]struct {
		install      func(m *machine, isBlocked func() bool)
		hasNewVolume bool
	}{
		"image pull": {install: func(m *machine, isBlocked func() bool) {
			m.Images = func(context.Context, render.Manifests) error {
				block(isBlocked)
				return nil
			}
		}},
		"health check": {hasNewVolume: true, install: func(m *machine, isBlocked func() bool) {
			m.judge = func(context.Context, health.DesiredState) error {
				block(isBlocked)
				return nil
			}
		}},
		"wait for etcd's quorum": {hasNewVolume: true, install: func(m *machine, isBlocked func() bool) {
			m.useEtcd((&member{}).hooks())
			m.Cluster.Etcd.CheckRestart = func(context.Context, *corev1.Pod, *corev1.Pod) ([]guard.Objection, error) {
				if m.Store.State().InProgress != nil && isBlocked() {
					return []guard.Objection{{Rule: guard.EtcdHealth, Reason: "another member is down"}}, nil
				}
				return nil, nil
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachine(t)
				root := t.TempDir()
				m.Volumes = volumes.New(root)
				m.rebuild()
				first, oldVolume := revisionWithVolume(t, "c1", "etcd:3.6.1", "old")
				second, newVolume := revisionWithVolume(t, "c2", "etcd:3.6.2", "new")
				m.apply(first, lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
				digests := []string{oldVolume}
				if test.hasNewVolume {
					digests = append(digests, newVolume)
				}

				var removedAt time.Time
				var missing []error
				isChecked := false
				test.install(m, func() bool {
					if removedAt.IsZero() {
						removedAt = time.Now()
						for _, digest := range digests {
							if err := os.RemoveAll(filepath.Join(root, digest)); err != nil {
								t.Error(err)
							}
						}
					}
					if !isChecked && time.Since(removedAt) >= 9*time.Second {
						isChecked = true
						for _, digest := range digests {
							if _, err := os.Stat(filepath.Join(root, digest, "config")); err != nil {
								missing = append(missing, err)
							}
						}
					}
					return !isChecked
				})
				m.apply(second, lifecycle.Confirmed) //nolint:errcheck // The outcome is checked.
				if !isChecked || len(missing) > 0 {
					t.Errorf("checked = %t, missing after 9s = %v; want all volumes restored", isChecked, missing)
				}
			})
		})
	}
}
