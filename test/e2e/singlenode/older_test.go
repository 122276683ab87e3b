//go:build e2e

package singlenode

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/node"
)

// A kubelet of Kubernetes 1.34, which has no Pods API.
func TestAnOlderKubeletWithItsAPIServer(t *testing.T) {
	t.Parallel()
	r, s := olderControlPlane(t, "old-cp")
	r.sub("Upgrade", s.upgrades)
	r.sub("Evidence", func(r *rig) {
		r.start()
		// An API server refuses everybody until it has read its rules, and the kubelet goes by that for half a minute (cacheUnauthorizedTTL in its configuration).
		r.until(2*time.Minute, "the kubelet's /pods show how the Pods are", func() bool {
			now := r.status().Now
			return now != nil && strings.Contains(now.Evidence, "/pods")
		})
	})
	r.sub("BadFlag", s.takesABadFlagBack)
	r.sub("BadImage", s.refusesABadImage)
	r.sub("CrashForward", s.finishesForwardAfterACrash)
	r.sub("CrashBack", s.finishesTheWayBackAfterACrash)
}

// Without its API server the same kubelet cannot ask any more who may read its Pods.
func TestAnOlderKubeletWhoseAPIServerIsAway(t *testing.T) {
	t.Parallel()
	r, _ := olderControlPlane(t, "old-away")
	r.sub("SeenWithIt", func(r *rig) { // else it would not be known whether the kubelet ends any Pod
		r.start()
		r.until(5*time.Minute, "it is remembered that the kubelet has reached its API server", func() bool {
			_, err := os.Stat(filepath.Join(r.state, "kubelet.json"))
			return err == nil
		})
	})
	r.sub("WithoutTheAPIServer", func(r *rig) {
		r.reconfigure("deadline: 2m", "deadline: 45s") // the API server is waited for that long, in vain
		back := r.loseAPIServer()
		older(r, appFile, "app")
		if got := r.status().Evidence; !strings.Contains(got, "container runtime") && !strings.Contains(got, "/pods") {
			r.Errorf("the health check rests on %q", got)
		}
		back()
		r.apiServerIsBack()
	})
}

// olderControlPlane is one that runs, and whose kubelet lets perch read its Pods.
func olderControlPlane(t *testing.T, name string) (*rig, story) {
	t.Helper()
	r := controlPlane(t, node.Options{Name: name, Kubelet: node.OldKubelet}, "deadline: 2m, soak: 3s")
	s := exampleStory()
	s.pods = append(s.pods, "app")
	r.edit(overlayFile, "newTag: 3.7.3-0", "newTag: 3.6.16-0")
	r.sub("Bootstrap", s.bootstraps)
	r.sub("Grant", func(r *rig) {
		if err := r.n.GrantKubeletClient(r.Context()); err != nil {
			r.Fatal(err)
		}
	})
	return r, s
}

// The same kubelet without any API server, and without a certificate for its own server: all evidence is the runtime's.
func TestAnOlderKubeletWithoutAnyAPI(t *testing.T) {
	t.Parallel()
	r := aloneNode(t, node.Options{Name: "old-alone", Kubelet: node.OldKubelet}, "deadline: 60s, soak: 3s")
	r.reconfigure("  api:", "  # api:")
	r.sub("Bootstrap", (*rig).bootstrap)
	r.sub("ByTheRuntime", func(r *rig) { older(r, "node/web.yaml", "web") })
	if got := r.status().Evidence; !strings.Contains(got, "container runtime") {
		t.Errorf("the health check rests on %q", got)
	}
}

// older takes one Pod through an upgrade, a bad flag, a bad image, and a crash of the agent in both directions.
func older(r *rig, file, pod string) {
	before := r.uidsByPod()
	r.edit(file, "perch.test/app:1", "perch.test/app:2")
	r.start()
	upgrade := r.pushed("upgrade")
	r.until(4*time.Minute, "the upgrade is confirmed", func() bool { return r.confirmed(upgrade) })
	r.onlyChanged(before, pod)

	r.edit(file, "--note", "--no-such-flag=1, --note")
	bad := r.pushed("a flag that does not exist")
	r.until(5*time.Minute, "it is blocked", func() bool { return r.rejected(bad) })
	r.stop()
	r.git.Revert()

	r.edit(file, "perch.test/app:2", "127.0.0.1:5/app:2")
	r.pushed("an image that nobody has")
	manifests := r.manifests()
	if code, said := r.once(); code != 4 || r.manifests()[pod+".yaml"] != manifests[pod+".yaml"] {
		r.Errorf("exit code %d, want 4: %s", code, said)
	}
	r.git.Revert()

	r.rewrite(file, "--note", "--note=crash")
	r.start()
	commit := r.pushed("a good change, and the agent crashes")
	r.written(pod+".yaml", manifests)
	r.kill()
	r.git.away.Store(true)
	r.start()
	r.until(4*time.Minute, "it is confirmed, without Git", func() bool { return r.confirmed(commit) })
	r.git.away.Store(false)
	manifests = r.manifests()
	r.edit(file, "--note", "--no-such-flag=2, --note")
	bad = r.pushed("a bad change, and the agent crashes")
	r.written(pod+".yaml", manifests)
	r.kill()
	r.git.away.Store(true)
	defer r.git.away.Store(false)
	r.start()
	r.until(5*time.Minute, "it is blocked, without Git", func() bool { return r.rejected(bad) })
	r.git.away.Store(false)
	r.stop()
	r.git.Revert()
}
