//go:build e2e

package singlenode

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/node"
)

// These tests take away each thing that a rollback needs. TestFaultsOfAKubeletWithoutAnyAPI has the two remaining rows: a full
// disk before the push, and a kubelet that stops after the write.

func TestWayBack_IsCheckedBeforeTheWrite(t *testing.T) {
	r, w := newWayBackNode(t, "way-back-1")
	for _, row := range []struct {
		name string
		lose loss
		// refusal is a part of the reason for which no Pod is stopped.
		refusal string
		// warning is a part of the warning with which the Pod is stopped.
		warning string
	}{
		{name: "inodes", lose: fillsDisk(testutil.SmallDisk.FillInodes), refusal: "no space left"},
		{name: "the sandbox image", lose: losesImage(node.PauseImage), refusal: "pause image"},
		{name: "the kubelet", lose: loseKubelet, refusal: "kubelet"},
		{name: "the runtime", lose: loseRuntime, refusal: "runtime"},
		{name: "the old image", lose: losesImage(node.App2), warning: node.App2 + " is not on this node"},
		{name: "a host path", lose: loseHostFile, warning: "has disappeared"},
		{name: "the key and the volumes", lose: loseKeyAndVolumes, warning: "cannot decrypt"},
		// The rollback needs no help without one of these two.
		{name: "the volumes", lose: loseVolumes},
		{name: "the key", lose: loseKey},
	} {
		r.sub(row.name, func(r *rig) {
			r.reconfigure("@every 2s", "@every 1h") // No poll may find the loss before the commit.
			defer r.reconfigure("@every 1h", "@every 2s")
			r.startAgent()
			before := r.manifests()
			giveBack := row.lose(r, w)
			commit := w.pushBadCommit(r)
			switch {
			case row.refusal != "":
				code, output := r.perch("sync", "--wait")
				r.tl.Add("test   perch sync exits with %d:\n%s", code, output)
				if code == 0 || !strings.Contains(output, row.refusal) || !maps.Equal(before, r.manifests()) {
					r.Errorf("want unchanged manifests, and the reason %q", row.refusal)
				}
			case row.warning != "":
				r.wantPerch(0, []string{"sync"})
				r.written("web.yaml", before)
				if warnings := r.status().LastSync.Warnings; !slices.ContainsFunc(warnings, func(w struct{ Message string }) bool {
					return strings.Contains(w.Message, row.warning)
				}) {
					r.Errorf("the Pod was stopped with the warnings %q, want %q", warnings, row.warning)
				}
			default:
				r.wantPerch(3, []string{"sync", "--wait"}, "was rolled back")
			}
			if err := giveBack(); err != nil {
				r.Fatal(err)
			}
			r.stop()
			r.reconfigure("@every 1h", "@every 2s")
			defer r.reconfigure("@every 2s", "@every 1h")
			r.start()
			w.awaitRecovery(r, commit)
		})
	}
	r.sub("a restart and a rehearsed commit wait for the sandbox image", func(r *rig) {
		r.startAgent()
		before := r.realContainers()
		giveBack := losesImage(node.PauseImage)(r, w)
		r.edit("base/etcd.yaml", "--log-level=info", "--log-level=warn")
		commit := r.pushed("Log less")
		r.wantPerch(4, []string{"sync", "--wait"}, "has created no sandbox")
		r.wantPerch(0, []string{"restart", "--pod", "store"})
		r.until(time.Minute, "the restart waits", func() bool {
			_, output := r.perch("status")
			return strings.Contains(output, "the restart is waiting because this node could not start")
		})
		if after := r.realContainers(); !slices.Equal(before, after) {
			r.Fatalf("the containers %q have become %q", before, after)
		}
		if err := giveBack(); err != nil {
			r.Fatal(err)
		}
		r.wantPerch(0, []string{"retry"})
		r.until(90*time.Second, "the commit is confirmed, and the restart is done", func() bool {
			_, history := r.perch("history")
			return r.confirmed(commit) && strings.Contains(history, "Restarted")
		})
	})
}

func TestWayBack_IsReportedTrulyAfterTheWrite(t *testing.T) {
	r, w := newWayBackNode(t, "way-back-2")
	const unhealthy = "unhealthy even on its last good revision"
	for _, row := range []struct {
		name string
		lose loss
		// report is a part of the status while the thing is missing. It is empty if the rollback succeeds anyway.
		report string
		// keepsStore is true if the rollback must leave the new version of store running, because that works.
		keepsStore bool
	}{
		{name: "space", lose: fillsDisk(testutil.SmallDisk.FillBlocks), report: "the rollback is incomplete", keepsStore: true},
		{name: "inodes", lose: fillsDisk(testutil.SmallDisk.FillInodes), report: "the rollback is incomplete", keepsStore: true},
		{name: "the old image", lose: losesImage(node.App2), report: unhealthy},
		{name: "the sandbox image", lose: losesImage(node.PauseImage), report: "the rollback is incomplete", keepsStore: true},
		{name: "a host path", lose: loseHostFile, report: unhealthy},
		{name: "the key and the volumes", lose: loseKeyAndVolumes, report: unhealthy},
		{name: "the volumes", lose: loseVolumes},
		{name: "the key", lose: loseKey},
		{name: "the runtime", lose: loseRuntime, report: "why the container runtime is not responding"},
	} {
		r.sub(row.name, func(r *rig) {
			r.startAgent()
			commit := w.pushBadCommit(r)
			w.awaitBadPod(r)
			store := r.runningContainer("store").Id
			giveBack := row.lose(r, w)
			if row.report != "" {
				var output string
				r.untilEvery(2*time.Second, 6*time.Minute, "the status says: "+row.report, func() bool {
					_, output = r.perch("status")
					return strings.Contains(output, row.report)
				})
				r.tl.Add("test   perch status:\n%s", output)
				manifests := r.manifests()
				hasBadVersion := strings.Contains(manifests["web.yaml"]+manifests["store.yaml"], "--note=bad")
				if hasBadVersion && (strings.Contains(output, "restored") || strings.Contains(output, unhealthy)) {
					r.Error("the status claims a rollback that has not happened")
				}
				if row.keepsStore && (strings.Contains(manifests["web.yaml"], "--note=bad") || r.runningContainer("store").Id != store) {
					r.Error("want the old manifest of web, and the same container of store")
				}
			} else {
				r.awaitRollback(3*time.Minute, commit)
			}
			if err := giveBack(); err != nil {
				r.Fatal(err)
			}
			w.awaitRecovery(r, commit)
		})
	}
}
