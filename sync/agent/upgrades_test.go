package agent_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func TestAgent_RepairsNoUpgradeIfDriftIsOnlyReported(t *testing.T) {
	for _, reportsDrift := range []bool{false, true} {
		s := newSite(t)
		s.ReportDrift = reportsDrift
		s.rebuild()
		s.push("etcd:3.6.16")
		s.sync(lifecycle.Confirmed)
		s.sync(lifecycle.Unchanged)
		s.edit("etcd.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: etcd, namespace: kube-system}\nspec: {containers: [{name: tool, image: etcd:3.6.17}]}\n")
		s.sync(lifecycle.Unchanged)
		if file := s.file("etcd.yaml"); strings.Contains(file, "tool") != reportsDrift || !strings.Contains(file, "etcd:3.6.17") {
			t.Errorf("with ReportDrift %v, the manifest is\n%s", reportsDrift, file)
		}
	}
}

// kubeadmNode is a node with one unmanaged Pod, in a cluster whose kubeadm-config has a version.
type kubeadmNode struct {
	t             *testing.T
	dir, stateDir string
	recorded      string
	err           error
	requests      int
}

func newKubeadmNode(t *testing.T, container, recorded string) *kubeadmNode {
	t.Helper()
	n := &kubeadmNode{t: t, dir: t.TempDir(), stateDir: t.TempDir(), recorded: recorded}
	manifest := "apiVersion: v1\nkind: Pod\nmetadata: {name: a, namespace: kube-system}\nspec: {containers: [{name: a, " + container + "}]}\n"
	if err := durable.WriteFile(n.dir+"/a.yaml", []byte(manifest)); err != nil {
		t.Fatal(err)
	}
	return n
}

// run runs a new agent for a duration, and returns its warnings about upgrades.
func (n *kubeadmNode) run(duration time.Duration) (warnings string) {
	store, err := state.Open(n.stateDir)
	if err != nil {
		n.t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // Only the lock is released.
	log := logrus.New()
	log.SetLevel(logrus.PanicLevel)
	a := newWiring(n.t, n.dir, unreachableGit{}, store, log)
	a.forAgent.DirWatcher = neverChanges
	a.forAgent.Node = &observedNode{kubeadmVersion: func() (string, error) {
		n.requests++
		return n.recorded, n.err
	}}
	a.rebuild()
	ctx, cancel := context.WithTimeout(n.t.Context(), duration)
	defer cancel()
	a.Run(ctx, agent.PollSchedule{Schedule: cron.Every(24 * time.Hour)}, nil)
	for _, warning := range store.LastSync().Warnings {
		if warning.Kind == state.WarningUpgrade {
			warnings += warning.Message
		}
	}
	return warnings
}

func TestAgent_WarnsIfKubeadmLags(t *testing.T) {
	const server = "image: kube-apiserver:v1.37.2, command: [kube-apiserver]"
	for name, c := range map[string]struct{ container, recorded, want string }{
		"one minor version":            {server, "v1.36.3", "`kubeadm upgrade apply v1.37.2 --skip-phases=control-plane` with kubeadm 1.37"},
		"two minor versions":           {server, "v1.35.1", "`kubeadm upgrade apply $(kubeadm version -o short) --skip-phases=control-plane` with kubeadm 1.36"},
		"a patch release":              {server, "v1.37.0", "`kubeadm upgrade apply v1.37.2 --skip-phases=control-plane` with kubeadm 1.37"},
		"the same release":             {server, "v1.37.2", ""},
		"a reverted patch release":     {server, "v1.37.3", ""},
		"a patch release of 1.31":      {"image: kube-apiserver:v1.31.9, command: [kube-apiserver]", "v1.31.2", ""},
		"no kubeadm":                   {server, "", ""},
		"a malformed record":           {server, "stable", ""},
		"an upgrade that is not final": {"image: kube-apiserver:v1.37.2, command: [kube-apiserver, --emulated-version=1.36]", "v1.36.3", ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newKubeadmNode(t, c.container, c.recorded)
				if got := n.run(23*time.Hour + time.Minute); got != "" || n.requests > 24 {
					t.Errorf("within a day, got %q after %d requests, want no warning and one request an hour", got, n.requests)
				}
				if got := n.run(3 * time.Hour); !strings.Contains(got, c.want) || (c.want == "" && got != "") {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
	t.Run("the warning outlasts an outage, and ends with its cause", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := newKubeadmNode(t, server, "v1.36.3")
			n.run(time.Minute)
			time.Sleep(24 * time.Hour)
			n.recorded, n.err = "", errors.New("connection refused")
			if n.run(time.Minute) == "" {
				t.Error("got no warning while the API server is down")
			}
			n.recorded, n.err = "v1.37.2", nil
			if got := n.run(time.Minute); got != "" {
				t.Errorf("got %q after the upgrade", got)
			}
		})
	})
	t.Run("other nodes send no request", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := newKubeadmNode(t, "image: web:1.37.2", "v1.36.3")
			if n.run(2 * time.Hour); n.requests > 0 {
				t.Errorf("got %d requests", n.requests)
			}
		})
	})
}
