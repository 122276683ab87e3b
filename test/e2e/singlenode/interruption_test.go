//go:build e2e

package singlenode

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/test/framework/node"
)

// goodEtcdFlags is how often a good flag is measured.
const goodEtcdFlags = 5

// TestInterruption_Downtime measures what a change of etcd costs its only API server, with and without the kubelet's Pods
// API. The last row is the comparison, a rename.
func TestInterruption_Downtime(t *testing.T) {
	for _, kubelet := range []string{node.NewestKubelet, node.OldKubelet} {
		t.Run(kubelet, func(t *testing.T) {
			t.Parallel()
			r, b := newCommitBenchWith(t, node.Options{Name: "etcd-" + strings.ReplaceAll(kubelet, ".", "-"), Kubelet: kubelet})
			var good []benchCommit
			for i := range goodEtcdFlags {
				good = append(good, benchCommit{name: fmt.Sprintf("kubelet %s: flag %d", kubelet, i+1), edit: tunesEtcd(i)})
			}
			before := r.uidsByPod()[apiServerPod]
			checkGoodCommits(t, b.playGoodCommits(r, good))
			if r.uidsByPod()[apiServerPod] == before {
				t.Error("perch did not interrupt the API server")
			}
			checkMistakes(t, b.playMistakes(r, []benchCommit{{
				name: "kubelet " + kubelet + ": etcd exits", want: nodeRollsBack, reason: "has crashed", costsDowntime: true,
				edit: addsFlags("etcd", node.CrashingEtcdFlag),
			}}))
			r.sub("TheAgentDies", b.killAgentDuringInterruption)
			r.sub("Rename", b.renameEtcdManifest)
		})
	}
}

// digestOf returns the digest of a manifest, which the new attempt of an interruption does not change.
func (r *rig) digestOf(text string) string {
	manifest, err := render.Parse("pod.yaml", []byte(text))
	if err != nil {
		r.Fatal(err)
	}
	return manifest.Digest
}

func tunesEtcd(serial int) func(*rig) {
	return setsFlags("etcd", fmt.Sprintf("--snapshot-count=%d", 20000+serial))
}

// killAgentDuringInterruption checks that the kubelet starts both Pods by itself, and that the next agent confirms the change.
func (b *commitBench) killAgentDuringInterruption(r *rig) {
	b.prepare(r, benchCommit{})
	b.needsRevert = false
	r.startAgent()
	writer := startWriter(r, b.endpoint)
	before := r.manifests()
	tunesEtcd(goodEtcdFlags)(r)
	commit := r.pushed("Tune etcd")
	if code, out := r.perch("sync"); code != 0 {
		r.Fatalf("perch sync exited with %d:\n%s", code, out)
	}
	r.written("kube-apiserver.yaml", before)
	r.kill()
	reportOutage(r, writer, "a flag of etcd, and the agent dies")
	r.start()
	r.until(5*time.Minute, "the commit is confirmed", func() bool { return r.confirmed(commit) })
}

func (b *commitBench) renameEtcdManifest(r *rig) {
	writer := startWriter(r, b.endpoint)
	manifest := strings.Replace(r.manifests()["etcd.yaml"], "--snapshot-count=2", "--snapshot-count=3", 1)
	if err := r.n.WriteManifest("etcd.yaml", []byte(manifest)); err != nil {
		r.Fatal(err)
	}
	reportOutage(r, writer, "a flag of etcd with a rename")
}

// reportOutage waits until writes have failed and work again.
func reportOutage(r *rig, writer *apiWriter, change string) {
	r.until(time.Minute, "a write fails", func() bool { return writer.write(r.Context()) != nil })
	var downtime time.Duration
	r.until(10*time.Minute, "the writes work again", func() bool {
		for _, gap := range writer.takeGaps(r) {
			downtime += gap.to.Sub(gap.from)
		}
		return downtime > 0
	})
	r.tl.Add("RESULT %s: no write for %.1f s", change, downtime.Seconds())
}
