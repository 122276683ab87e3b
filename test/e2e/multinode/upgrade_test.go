//go:build e2efleet

package multinode

import (
	"context"
	"encoding/json"
	"os/exec"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/version"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

// These are the states of the upgrade, as perch status describes them.
var (
	beforeUpgrade = node.PreviousKubernetes[1:]
	whileEmulated = afterUpgrade + " emulating " + node.MinorOf(beforeUpgrade) + " (reversible)"
	afterUpgrade  = node.KubernetesVersion[1:]
)

// upgradeWorld is a cluster that starts with the real binaries of Kubernetes 1.36.
type upgradeWorld struct {
	*world
	// objects holds the API paths of the objects that the test has written.
	objects []string
}

// TestUpgrade_IsReversibleUntilFinalized upgrades three nodes from 1.36 to 1.37 with perch upgrade. Each step continues
// from the previous one.
func TestUpgrade_IsReversibleUntilFinalized(t *testing.T) {
	ctx := limit(t, 40*time.Minute)
	u := newUpgradeWorld(ctx, t)
	u.writeObjects(ctx, "before")
	u.wantVersion(ctx, beforeUpgrade, node.PreviousKubernetes, "36")

	u.run("the new binaries emulate the old version", func(*testing.T) {
		u.rollOut(ctx, u.commitNextStep(ctx, 2))
		u.wantVersion(ctx, whileEmulated, node.KubernetesVersion, "36")
		u.writeObjects(ctx, "emulated")
	})
	u.run("git revert returns to the old binaries", func(*testing.T) {
		u.rollOut(ctx, u.git.Revert)
		u.wantVersion(ctx, beforeUpgrade, node.PreviousKubernetes, "36")
		u.writeObjects(ctx, "reverted")
	})
	u.run("the upgrade is finalized", func(*testing.T) {
		u.rollOut(ctx, u.commitNextStep(ctx, 2))
		u.wantVersion(ctx, whileEmulated, node.KubernetesVersion, "36")
		u.rollOut(ctx, u.commitNextStep(ctx, 1))
		u.writeObjects(ctx, "final")
		u.wantVersion(ctx, afterUpgrade, node.KubernetesVersion, "37")
		if steps, _ := u.runUpgrade(ctx); steps != 0 {
			u.t.Errorf("%d steps remain after the upgrade", steps)
		}
	})
	u.run("a final upgrade is not reverted", func(t *testing.T) {
		before := u.uids(ctx)
		u.git.Revert()
		for _, m := range u.Nodes {
			u.await(2*time.Minute, m.Name+" refuses the revert", func() bool { return strings.Contains(u.rawLog(m), "the upgrade to 1.37 is final") })
		}
		if after := u.uids(ctx); after != before {
			t.Errorf("the refused revert restarted Pods:\n%s\nbecame\n%s", before, after)
		}
	})
}

func newUpgradeWorld(ctx context.Context, t *testing.T) *upgradeWorld {
	t.Helper()
	// A kubelet must not be newer than the emulated version.
	w := &world{t: t, Cluster: cluster.Start(t, cluster.Options{Kubernetes: node.PreviousKubernetes, Kubelet: node.OldKubelet})}
	w.importPreviousKubernetes(ctx)
	boot(t, w.Cluster)
	w.apply(ctx, "../../../examples/cluster")
	w.git = w.Repository(ctx, "")
	w.commit = w.git.Push("Adopt the nodes")
	for _, m := range w.Nodes {
		w.startAgent(ctx, m, cluster.Balanced, "")
	}
	w.awaitAll(w.commit, 5*time.Minute)
	return &upgradeWorld{world: w}
}

func (w *world) importPreviousKubernetes(ctx context.Context) {
	w.t.Helper()
	for _, m := range w.Nodes {
		if err := m.ImportPreviousKubernetes(ctx); err != nil {
			w.t.Fatal(err)
		}
	}
}

// runUpgrade runs perch upgrade, and returns the number of remaining steps and the command that commits the first.
func (u *upgradeWorld) runUpgrade(ctx context.Context) (steps int, commit string) {
	u.t.Helper()
	var result struct {
		Steps  []json.RawMessage
		Commit string
	}
	testutil.In(u.t, "").WithContext(ctx).Query(perch, "upgrade", u.git.Dir, "--to", node.KubernetesVersion, "-o", "json").Decode(&result).Want(0)
	return len(result.Steps), result.Commit
}

// commitNextStep edits the repository with perch upgrade. The returned function runs the printed commit command.
func (u *upgradeWorld) commitNextStep(ctx context.Context, wantSteps int) func() string {
	u.t.Helper()
	steps, commit := u.runUpgrade(ctx)
	if steps != wantSteps {
		u.t.Fatalf("the plan has %d steps, want %d", steps, wantSteps)
	}
	return func() string {
		testutil.In(u.t, "", gittest.Env...).WithContext(ctx).Run("sh", "-c", commit).Want(0)
		return u.git.Head()
	}
}

// rollOut pushes a commit, and checks the objects and the version skew until all nodes run it.
func (u *upgradeWorld) rollOut(ctx context.Context, push func() string) {
	u.t.Helper()
	observers := u.Observe()
	u.commit = push()
	u.Say("pushed %.12s: %s", u.commit, u.git.Git("log", "-1", "--format=%s"))
	u.await(12*time.Minute, "all nodes run the commit", func() bool {
		isDone := true
		for _, m := range u.Nodes {
			u.checkObjectsIfReady(ctx, m)
			u.checkSkew(ctx, m)
			isDone = isDone && m.Runs(u.commit)
		}
		time.Sleep(time.Second)
		return isDone
	})
	observers.Stop(u.t)
	u.oneByOne(observers)
}

// checkSkew fails if a client on the node is effectively newer than its API server.
func (u *upgradeWorld) checkSkew(ctx context.Context, m *cluster.Member) {
	u.t.Helper()
	pods, err := m.ControlPlane(ctx)
	if _, hasServer := pods["kube-apiserver"]; err != nil || !hasServer {
		return
	}
	isEffectively37 := func(component string) bool {
		pod, exists := pods[component]
		return exists && strings.HasSuffix(pod.Spec.Containers[0].Image, node.KubernetesVersion) &&
			!strings.Contains(strings.Join(pod.Spec.Containers[0].Command, " "), "--emulated-version=1.36")
	}
	if !isEffectively37("kube-apiserver") && (isEffectively37("kube-controller-manager") || isEffectively37("kube-scheduler")) {
		u.t.Errorf("a client on %s is newer than its API server", m.Name)
	}
}

// wantVersion checks what the API servers, perch status and perch fleet status report, and that all objects are readable.
func (u *upgradeWorld) wantVersion(ctx context.Context, status, binary, emulationMinor string) {
	u.t.Helper()
	for _, m := range u.Nodes {
		u.wantServedVersion(ctx, m, binary, emulationMinor)
		if out, err := m.Do(ctx, m.Agent().Command("status")...); err != nil || !strings.Contains(out, "Kubernetes:  "+status+"\n") {
			u.t.Errorf("perch status on %s does not show %q: %v\n%s", m.Name, status, err, out)
		}
		u.checkAllObjects(ctx, m)
	}
	// Nodes publish their version after they have confirmed a commit.
	u.await(2*time.Minute, "perch fleet status shows "+status, func() bool {
		out, _ := exec.CommandContext(ctx, perch, "fleet", "status", "--kubeconfig", u.Kubeconfig).Output()
		return strings.Contains(string(out), "Kubernetes:  "+status+"\n")
	})
}

func (u *upgradeWorld) wantServedVersion(ctx context.Context, m *cluster.Member, binary, emulationMinor string) {
	u.t.Helper()
	var served version.Info
	u.get(ctx, m, "/version", &served)
	if served.GitVersion != binary || served.EmulationMinor != emulationMinor {
		u.t.Errorf("%s serves %s emulating 1.%s, want %s and 1.%s", m.Name, served.GitVersion, served.EmulationMinor, binary, emulationMinor)
	}
}
