//go:build e2e

package singlenode

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/fleet"
	"github.com/perch-gitops/perch/test/framework/node"
)

// The faults that need a control plane, first half: bad changes, and an API server that is not there.
func TestFaultsOfAControlPlane(t *testing.T) {
	t.Parallel()
	r := controlPlane(t, node.Options{Name: "faults-1"}, "deadline: 2m, soak: 3s")
	r.sub("Bootstrap", (*rig).bootstrap)
	r.sub("RollbackOfTheAPIServer", apiServerIsRolledBack)
	r.sub("OnlyTheSchedulerChanges", onlyTheSchedulerChanges)
	r.sub("BadEtcdFlag", badEtcdFlag)
	r.sub("EtcdReadyButNotForTheAPIServer", readyButBreaksTheAPIServer)
	r.sub("EtcdWithAnInterruptedAPIServer", etcdWithAnInterruptedAPIServer)
	r.sub("APIServerDownDuring", apiServerDownDuring) // while the kubelet does not yet wait for minutes after each crash of it
	r.sub("APIServerDownAfter", apiServerDownAfter)
	r.sub("APIServerDownBefore", apiServerDownBefore)
}

// The timeline shows how long each of the two is away.
func etcdWithAnInterruptedAPIServer(r *rig) {
	// A new Pod: the kubelet lets the old one wait for minutes after all its crashes.
	r.addFlag(apiserverFile, "--service-account-signing-key-file=/etc/kubernetes/pki/sa.key", "--event-ttl=2h")
	r.start()
	fresh := r.pushed("a flag of the API server")
	r.until(5*time.Minute, "it is confirmed", func() bool { return r.confirmed(fresh) })
	r.stop()
	r.reconfigure("runtime: {", "runtime: {interruptAPIServer: true, ")
	before := r.uidsByPod()
	r.edit(etcdFile, "--snapshot-count=10000", "--snapshot-count=30000")
	r.start()
	commit := r.pushed("a flag of etcd, and the API server is interrupted for it")
	r.until(4*time.Minute, "it is confirmed", func() bool { return r.confirmed(commit) })
	r.onlyChanged(before, "etcd", "kube-apiserver")
	r.apiServerIsBack()
}

func onlyTheSchedulerChanges(r *rig) {
	before := r.uidsByPod()
	r.addFlag("base/kube-scheduler.yaml", "--leader-elect=true", "--kube-api-burst=99")
	r.start()
	commit := r.pushed("a flag of the scheduler")
	r.until(3*time.Minute, "it is confirmed", func() bool { return r.confirmed(commit) })
	r.onlyChanged(before, "kube-scheduler")
}

func badEtcdFlag(r *rig) {
	before := r.uidsByPod()
	r.addFlag(etcdFile, "--client-cert-auth=true", node.CrashingEtcdFlag)
	r.start()
	commit := r.pushed("a bad etcd flag")
	r.awaitRollback(5*time.Minute, commit)
	r.apiServerIsBack()
	for _, name := range []string{"kube-scheduler", "kube-controller-manager", "app"} {
		if after := r.uidsByPod(); after[name] != before[name] {
			r.Errorf("Pod %s was replaced", name)
		}
	}
	r.git.Revert()
	r.until(time.Minute, "the revert is noted", func() bool { return r.status().LastSync.Outcome == "Unchanged" })
}

// etcd is healthy by its own probes, but listens where the API server does not look.
func readyButBreaksTheAPIServer(r *rig) {
	patch := filepath.Join(r.git.Dir, fleet.Overlay, "etcd-patch.yaml") // which has the ports of this node
	data, err := os.ReadFile(patch)
	if err != nil {
		r.Fatal(err)
	}
	elsewhere := regexp.MustCompile(`--listen-client-urls=[^\s"']+`).ReplaceAll(data, fmt.Appendf(nil, "--listen-client-urls=https://127.0.0.1:%d", r.freePort()))
	if err := os.WriteFile(patch, elsewhere, 0o644); err != nil {
		r.Fatal(err)
	}
	r.startAgent()
	r.pushed("an etcd that the API server cannot reach")
	r.addPrintedOverride()
	commit := r.pushed("force it")
	r.awaitRollback(6*time.Minute, commit)
	rejected := r.status().Rejected
	if reason := rejected[len(rejected)-1].Reason; !strings.Contains(reason, "kube-apiserver") && !strings.Contains(reason, "API server") {
		r.Errorf("reason %q", reason)
	}
	r.apiServerIsBack()
	r.git.Revert() // This removes the override.
	r.put(filepath.Join(fleet.Overlay, "etcd-patch.yaml"), string(data))
	r.pushed("restore etcd's port")
	r.until(time.Minute, "the revert is noted", func() bool { return r.status().LastSync.Outcome == "Unchanged" })
}

// A change of another Pod goes through; that the API server is unhealthy was so before.
func apiServerDownBefore(r *rig) {
	r.reconfigure("deadline: 2m", "deadline: 45s") // it is waited for that long, in vain
	back := r.loseAPIServer()
	r.edit(appFile, "--note=2", "--note=3")
	before := r.uidsByPod()
	r.start()
	commit := r.pushed("a note, while the API server is down")
	r.until(5*time.Minute, "it is confirmed without the API server", func() bool { return r.confirmed(commit) })
	r.onlyChanged(before, "app")
	back()
	r.apiServerIsBack()
}

func apiServerDownDuring(r *rig) {
	before := r.manifests()
	r.edit(appFile, "--note=1", "--note=2")
	r.start()
	commit := r.pushed("a note, and the API server goes down in between")
	r.written("app.yaml", before)
	r.loseAPIServer()()
	r.until(5*time.Minute, "it is confirmed", func() bool { return r.confirmed(commit) })
	r.apiServerIsBack()
}

// What happens to the API server when no change is in progress is not perch's doing, and not perch's to change.
func apiServerDownAfter(r *rig) {
	before, asked := r.manifests(), r.git.requests.Load()
	r.start()
	back := r.loseAPIServer()
	r.until(time.Minute, "three more polls", func() bool { return r.git.requests.Load() >= asked+3 })
	if got := r.status(); got.LastSync.Outcome != "Unchanged" || got.InFlight != nil {
		r.Errorf("status %+v", got)
	}
	for file, content := range r.manifests() {
		if before[file] != content {
			r.Errorf("%s was written", file)
		}
	}
	back()
	r.apiServerIsBack()
}

// The second half: the kubelet and the machine go down in the middle of a change of the API server itself.
func TestFaultsOfTheMachine(t *testing.T) {
	t.Parallel()
	r := controlPlane(t, node.Options{Name: "faults-2"}, "deadline: 2m, soak: 3s")
	r.sub("Bootstrap", (*rig).bootstrap)
	r.sub("KubeletRestartedWithoutAnAPIServer", kubeletRestartedWithoutAnAPIServer)
	r.sub("PowerCutBetweenTwoRenames", powerCutBetweenTwoRenames)
	r.sub("PowerCutWhileABadAPIServerIsObserved", powerCutWhileObserving)
	r.sub("PowerCutOnTheWayBack", powerCutOnTheWayBack)
}

// badAPIServer pushes a flag that crashes the API server, and waits until it is in place.
func badAPIServer(r *rig, subject string) string {
	before := r.manifests()
	r.addFlag(apiserverFile, "--service-account-signing-key-file=/etc/kubernetes/pki/sa.key", // one that was not blocked yet
		fmt.Sprintf("%s%d", node.CrashingAPIServerFlag, len(r.status().Rejected)))
	r.start()
	commit := r.pushed(subject)
	r.written("kube-apiserver.yaml", before)
	return commit
}

func takenBack(r *rig, commit string) {
	r.until(8*time.Minute, "it is blocked, without Git", func() bool { return r.rejected(commit) })
	r.apiServerIsBack()
	r.git.away.Store(false)
	r.git.Revert()
	r.until(time.Minute, "the revert is noted", func() bool { return r.status().LastSync.Outcome == "Unchanged" })
}

// The kubelet comes up beside a bad API server, and ends no Pod from then on.
func kubeletRestartedWithoutAnAPIServer(r *rig) {
	commit := badAPIServer(r, "a bad flag, and the kubelet restarts meanwhile")
	r.until(2*time.Minute, "the API server is gone", func() bool { return r.n.APIServerReady(r.Context()) != nil })
	r.tl.Add("test   the kubelet is restarted")
	if err := r.n.RestartKubelet(r.Context()); err != nil {
		r.Fatal(err)
	}
	takenBack(r, commit)
}

func powerCutBetweenTwoRenames(r *rig) {
	before := r.manifests()
	r.edit(etcdFile, "--snapshot-count=10000", "--snapshot-count=20000")
	r.addFlag(apiserverFile, "--service-account-signing-key-file=/etc/kubernetes/pki/sa.key", "--event-ttl=2h")
	r.start()
	commit := r.pushed("etcd and the API server change, and the power goes")
	r.written("etcd.yaml", before)
	if r.digestOf(r.manifests()["kube-apiserver.yaml"]) != r.digestOf(before["kube-apiserver.yaml"]) {
		r.Fatal("this is not between the renames")
	}
	r.reboot()
	r.until(8*time.Minute, "it is confirmed, without Git", func() bool { return r.confirmed(commit) })
	r.apiServerIsBack()
	r.git.away.Store(false)
}

func powerCutWhileObserving(r *rig) {
	commit := badAPIServer(r, "a bad flag, and the power goes while it is observed")
	r.reboot()
	takenBack(r, commit)
}

func powerCutOnTheWayBack(r *rig) {
	commit := badAPIServer(r, "a bad flag, and the power goes on the way back")
	r.turnedBack()
	r.reboot()
	takenBack(r, commit)
}
