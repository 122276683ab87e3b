//go:build e2e

package singlenode

import (
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/node"
)

// The only member of a cluster gets a new minor version together with a mistake.
func TestRollback_OfAnEtcdMinorUpgrade(t *testing.T) {
	t.Parallel()
	const (
		goodProbe  = "    readinessProbe:\n      httpGet: {host: 127.0.0.1, port: probe-port, path: /readyz}"
		wrongProbe = "    readinessProbe:\n      exec: {command: [etcdutl, no-such-command]}" // A rehearsal runs no such probe.
		lastFlag   = "--watch-progress-notify-interval=5s"
		oldFlag    = "--experimental-compact-hash-check-enabled=false" // etcd 3.7 exits on it
	)
	r := controlPlane(t, node.Options{Name: "upgrade"}, "deadline: 3m, soak: 3s")
	r.edit(overlayFile, "newTag: 3.7.3-0", "newTag: 3.6.16-0")
	r.addFlag(etcdFile, lastFlag, oldFlag)
	r.sub("Bootstrap", func(r *rig) {
		r.bootstrap()
		if err := createConfigMap(r.Context(), r.n); err != nil {
			r.Fatal(err)
		}
	})
	r.reconfigure("deadline: 3m", "deadline: 90s")
	r.edit(overlayFile, "newTag: 3.6.16-0", "newTag: 3.7.3-0")

	r.sub("BadFlagRestoresTheOldImage", func(r *rig) {
		r.edit(etcdFile, oldFlag, node.CrashingEtcdFlag)
		r.start()
		commit := r.pushed("etcd 3.7 with a bad flag")
		r.awaitRollback(6*time.Minute, commit)
		r.wantEtcdManifest(node.Etcd36, oldFlag)
		r.edit(etcdFile, node.CrashingEtcdFlag, oldFlag)
	})
	r.sub("WrongProbeKeepsTheNewImage", func(r *rig) {
		r.edit(etcdFile, oldFlag, "--max-snapshots=6")
		r.edit(etcdFile, goodProbe, wrongProbe)
		r.start()
		commit := r.pushed("etcd 3.7 with a mistyped probe")
		r.until(3*time.Minute, "the new etcd runs", func() bool {
			statuses := r.pods()["etcd"].Status.ContainerStatuses
			return len(statuses) == 1 && statuses[0].Image == node.Etcd37 && statuses[0].State.Running != nil
		})
		r.kill() // the next agent has to find out from the disk and from etcd what has happened
		r.start()
		r.awaitRollback(6*time.Minute, commit)
		r.wantEtcdManifest(node.Etcd37, "--max-snapshots=6")
		if manifest := r.manifests()["etcd.yaml"]; strings.Contains(manifest, "/no-such-path") || strings.Contains(manifest, oldFlag) {
			r.Errorf("etcd has the mistyped probe or the old flag:\n%s", manifest)
		}
	})
}

// wantEtcdManifest checks that etcd's manifest has an image and a flag, and that the API server serves the data from before the upgrade.
func (r *rig) wantEtcdManifest(image, flag string) {
	r.Helper()
	if manifest := r.manifests()["etcd.yaml"]; !strings.Contains(manifest, image) || !strings.Contains(manifest, flag) {
		r.Errorf("etcd's manifest lacks %s or %s:\n%s", image, flag, manifest)
	}
	r.apiServerAnswers()
	if err := exampleStory().recall(r); err != nil {
		r.Error(err)
	}
}
