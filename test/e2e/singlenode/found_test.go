//go:build e2e

package singlenode

import (
	"maps"
	"path/filepath"
	"strings"
	"time"

	"github.com/perch-gitops/perch/render"
)

// anew is the same node for an agent that knows nothing yet, with an empty repository.
func (r *rig) anew() *rig {
	r.Helper()
	next := *r
	next.git, next.state, next.config = startGit(r.T), filepath.Join(r.TempDir(), "state"), filepath.Join(r.TempDir(), "perch.yaml")
	next.configure("deadline: 3m, soak: 3s")
	return &next
}

// whatWasFoundStays rolls back the commit that named the API server, which ran before perch came. The commit is reverted then, so no
// confirmed revision has ever named it, and perch has no business to remove it.
func whatWasFoundStays(r *rig) {
	s, found, before := &steered{rig: r}, r.manifests(), r.pods()["etcd"].UID
	r.put("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays:\n- path: node\n  nodeSelector: {}\n")
	r.put("node/kustomization.yaml", "resources: [etcd.yaml]\n")
	r.put("node/etcd.yaml", found["etcd.yaml"])
	first := r.pushed("take over etcd")
	r.start()
	r.until(time.Minute, "etcd is taken over", func() bool { return r.confirmed(first) })
	if !maps.Equal(found, r.manifests()) {
		r.Error("a manifest was written for that")
	}

	r.put("node/kustomization.yaml", "resources: [etcd.yaml, kube-apiserver.yaml]\n")
	r.put("node/kube-apiserver.yaml", found["kube-apiserver.yaml"])
	r.edit("node/kube-apiserver.yaml", "    - kube-apiserver\n", "    - kube-apiserver\n    - --event-ttl=2h\n")
	r.pushed("take over the API server, too, with another flag")
	r.written("kube-apiserver.yaml", found)
	s.must(0, "and be held there", "rollback", "--reason", "not today")
	r.hasAPIServer(found, "after the rollback")

	reverted := r.git.Revert()
	s.must(0, "released", "release", "--wait")
	r.until(time.Minute, "the revert is confirmed", func() bool { return r.confirmed(reverted) })
	s.must(0, "", "sync", "--wait")
	r.hasAPIServer(found, "after the revert")
	if now := r.status(); now.Confirmed.Commit != reverted || now.InFlight != nil || len(now.Rejected)+len(now.Deferred) > 0 || now.LastSync.Outcome != "Unchanged" {
		r.Errorf("status says %+v", now)
	}
	if _, said := s.perch("status"); !strings.Contains(said, "take over the API server") || !strings.Contains(said, "Confirmed") {
		r.Errorf("status says %s", said)
	}
	if r.pods()["etcd"].UID != before {
		r.Error("etcd was restarted")
	}
}

// hasAPIServer checks that the folder has the API server's manifest as it was found, but for perch's own annotations, and that it runs.
func (r *rig) hasAPIServer(found map[string]string, when string) {
	r.Helper()
	const file = "kube-apiserver.yaml"
	want, err := render.Parse(file, []byte(found[file]))
	if err != nil {
		r.Fatal(err)
	}
	now, there := r.manifests()[file]
	if !there {
		r.Fatalf("%s: %s is gone", when, file)
	}
	if got, err := render.Parse(file, []byte(now)); err != nil || got.Digest != want.Digest {
		r.Fatalf("%s: %v; %s is\n%s\nand was\n%s", when, err, file, now, found[file])
	}
	r.apiServerAnswers()
	r.tl.Add("test   %s: %s is there as it was found, and the API server answers", when, file)
}
