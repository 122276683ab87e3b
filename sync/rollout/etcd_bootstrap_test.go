package rollout_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
)

func TestRollout_ForbidEtcdBootstrap(t *testing.T) {
	const refusal = "etcd.allowBootstrap is false"
	first := revision("c1", "etcd=etcd:3.6.1", "kube-scheduler=s:1")

	t.Run("refuses a new member without etcd hooks and despite an override", func(t *testing.T) {
		m := newMachine(t)
		m.ForbidEtcdBootstrap = true
		m.rebuild()
		overridden := first
		overridden.Overrides = []nodeselect.Override{{Guard: nodeselect.EtcdQuorum, Of: "a new cluster of kube-system/etcd"}}
		has(t, m.apply(overridden, lifecycle.Refused), refusal, "--bootstrap-etcd", "set etcd.allowBootstrap to true")
		m.wantFiles("")
	})

	t.Run("allows a change to an installed member", func(t *testing.T) {
		m := newMachine(t)
		m.ForbidEtcdBootstrap = true
		m.rebuild()
		m.write("etcd.yaml", pod("etcd", "etcd:3.6.0"))
		if err := m.apply(first, lifecycle.Confirmed); err != nil {
			t.Error(err)
		}
	})

	t.Run("does not restore a member after kubeadm reset", func(t *testing.T) {
		m := newMachine(t)
		if err := m.apply(first, lifecycle.Confirmed); err != nil {
			t.Fatal(err)
		}
		m.ForbidEtcdBootstrap = true
		m.rebuild()
		if err := os.Remove(filepath.Join(m.dir, "etcd.yaml")); err != nil {
			t.Fatal(err)
		}
		_, err := m.Heal(t.Context())
		has(t, err, refusal)
		m.wantFiles("kube-scheduler.yaml=s:1")
	})
}

func TestFindBootstrappingMember_TellsAClientScriptFromAMember(t *testing.T) {
	newPod := func(name, command string) render.Manifest {
		manifest, err := render.Parse(name+".yaml", []byte(pod(name, "etcd:3.6.1")+"    command: ["+command+"]\n"))
		requireNoError(t, err)
		return manifest
	}
	member := newPod("etcd", "etcd, --initial-cluster-state=existing")
	script := newPod("etcd-report", "sh, /report.sh")
	for name, test := range map[string]struct {
		installed, incoming render.Manifests
		want                string
	}{
		"a script beside a member": {installed: render.Manifests{member}, incoming: render.Manifests{member, script}},
		"a script alone":           {incoming: render.Manifests{script}, want: "etcd-report.yaml"},
		"a second member": {
			installed: render.Manifests{member},
			incoming:  render.Manifests{member, newPod("etcd-events", "etcd")},
			want:      "etcd-events.yaml",
		},
		"a script replaces the member's command": {
			installed: render.Manifests{member},
			incoming:  render.Manifests{newPod("etcd", "sh, /start.sh")},
			want:      "etcd.yaml",
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := ""
			if found := rollout.FindBootstrappingMember(test.installed, test.incoming); found != nil {
				got = found.File
			}
			if got != test.want {
				t.Errorf("FindBootstrappingMember() = %q, want %q", got, test.want)
			}
		})
	}
}
