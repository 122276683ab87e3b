package nodecmd

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/golden"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// polled is a sync that could poll Git.
func polled(outcome lifecycle.Outcome, wanted state.Origin, err string) *state.LastSync {
	return &state.LastSync{Time: golden.TimeAgo(12 * time.Second), Outcome: outcome, Commit: wanted.Commit, Error: err, Desired: &wanted, VerifiedAt: golden.TimeAgo(12 * time.Second)}
}

func podOf(name string, wave int, digest string) health.PodReport {
	return health.PodReport{File: name + ".yaml", Pod: "kube-system/" + name, Wave: wave, Owned: true, DesiredDigest: strings.Repeat(digest, 64), RunningDigest: strings.Repeat(digest, 64),
		UID: "0b6d8c1e", Ready: true, Known: true, Since: golden.TimeAgo(30 * time.Hour), Evidence: "kubelet Pods API"}
}

// healthyPods is a healthy control plane.
func healthyPods() *health.Report {
	return &health.Report{
		Kubelet:   health.EndpointStatus{Address: "http://127.0.0.1:10248/healthz", Healthy: true},
		Runtime:   health.EndpointStatus{Address: "unix:///run/containerd/containerd.sock", Healthy: true},
		APIServer: &health.EndpointStatus{Address: "https://127.0.0.1:6443", Healthy: true},
		Evidence:  "kubelet Pods API",
		Pods:      []health.PodReport{podOf("etcd", 0, "1"), podOf("kube-apiserver", 10, "2"), podOf("kube-controller-manager", 20, "3"), podOf("kube-scheduler", 20, "4")},
	}
}

// standing is a healthy node that runs what Git names. A test changes the part that it is about.
func standing(change func(*status.Node)) status.Node {
	s := status.Node{Name: "cp-1", State: "Confirmed", AgentRunning: true, Confirmed: &golden.OldRevision, Rejected: []status.Rejection{}, Deferred: []status.Rejection{},
		LastSync: polled("Unchanged", golden.OldRevision, ""), Evidence: "kubelet Pods API", Live: healthyPods()}
	change(&s)
	if s.LastSync != nil {
		s.Newest, s.Desired, s.Wait = s.LastSync.Newest, s.LastSync.Desired, s.LastSync.Wait
	}
	s.UpdateHealth(s.Live != nil || s.LiveError != "")
	return s
}

func transaction(change func(*state.Transaction)) *state.Transaction {
	f := &state.Transaction{From: golden.OldRevision, To: golden.NewRevision, Started: golden.TimeAgo(3 * time.Minute), Attempt: 7}
	change(f)
	return f
}

var statuses = map[string]status.Node{
	"static-pod-url": standing(func(s *status.Node) {
		s.Live.StaticPodURL = &health.URLReport{EndpointStatus: health.EndpointStatus{Address: "http://192.0.2.1/pods", Reason: "it is not known to have answered since the kubelet started"},
			Pods: []string{"kube-system/proxy-cp-1"}}
	}),
	"stand-ins": standing(func(s *status.Node) {
		s.Live.Pods = append(s.Live.Pods, podOf("dns-standin", 30, "5"), podOf("proxy-standin", 30, "6"))
		s.Live.Pods[5].Ready, s.Live.Pods[5].Reason = false, "pod kube-system/proxy-standin, container proxy crashes again and again (3 times)"
		s.LastSync.StandIns = []state.StandIn{
			{Pod: "kube-system/cache-standin", Selector: "app=cache"},
			{Pod: "kube-system/dns-standin", Selector: "k8s-app=node-local-dns", Running: true},
			{Pod: "kube-system/proxy-standin", Selector: "app=proxy", Running: true},
			{Pod: "kube-system/vip-standin", Selector: "app=vip", Problem: "the kubelet is not healthy"},
		}
	}),
	"not-checked": standing(func(s *status.Node) { s.Live, s.Evidence = nil, "" }),
	"waiting": standing(func(s *status.Node) {
		s.State, s.Confirmed, s.LastSync, s.Evidence = "Waiting", nil, nil, ""
		s.Live = &health.Report{Kubelet: s.Live.Kubelet, Runtime: s.Live.Runtime, Pods: []health.PodReport{}}
	}),
	"confirmed": standing(func(s *status.Node) {
		s.LastSync.Signer = "SSH key SHA256:6ZAb… of release@example.com"
	}),
	"same-content": standing(func(s *status.Node) {
		other := golden.NewRevision
		other.Digest = golden.OldRevision.Digest
		s.LastSync = polled("Unchanged", other, "")
	}),
	"changing": standing(func(s *status.Node) {
		s.State, s.InProgress, s.LastSync = "Changing", transaction(func(f *state.Transaction) {
			f.Baseline = state.UnhealthyPods{"kube-scheduler.yaml": "kube-system/kube-scheduler: container kube-scheduler waits: CrashLoopBackOff"}
		}), polled("Confirmed", golden.NewRevision, "")
		s.Progress = &state.Progress{Step: "replaced the manifest of kube-system/kube-apiserver; waiting until the node is healthy with it, which may take 5m", Since: golden.TimeAgo(40 * time.Second)}
		s.Live.APIServer.Healthy, s.Live.APIServer.Reason = false, "connection refused"
		pod := &s.Live.Pods[1]
		pod.DesiredDigest, pod.Ready, pod.Reason, pod.Since = strings.Repeat("5", 64), false, "the kubelet still runs the Pod before it", golden.TimeAgo(30*time.Hour)
	}),
	"turning-back": standing(func(s *status.Node) {
		s.State, s.InProgress, s.LastSync = "TurningBack", transaction(func(f *state.Transaction) {
			f.Rollback = &state.Rollback{Reason: golden.EtcdUnhealthy, Blamed: true, Time: golden.TimeAgo(50 * time.Second)}
		}), polled("Confirmed", golden.NewRevision, "")
		s.Progress = &state.Progress{Step: "replaced the manifest of kube-system/etcd; waiting until the node is healthy with it, which may take 5m", Since: golden.TimeAgo(20 * time.Second)}
	}),
	"degraded": standing(func(s *status.Node) {
		why := "kube-system/etcd does not get healthy: container etcd waits: CrashLoopBackOff"
		s.State, s.InProgress, s.LastSync = "Degraded", transaction(func(f *state.Transaction) {
			f.Rollback = &state.Rollback{Reason: "kube-system/etcd: not healthy within 5m0s", Blamed: true, Time: golden.TimeAgo(20 * time.Minute), DegradedReason: why}
		}), polled("Degraded", golden.NewRevision, "degraded: "+why)
		pod := &s.Live.Pods[0]
		pod.Ready, pod.Reason, pod.Restarts, pod.Since = false, "container etcd waits: CrashLoopBackOff", 12, golden.TimeAgo(19*time.Minute)
		s.Live.APIServer.Healthy, s.Live.APIServer.Reason = false, "[+]ping ok [-]etcd failed: reason withheld"
	}),
	"degraded-held": standing(func(s *status.Node) {
		s.State, s.InProgress = "Degraded", transaction(func(f *state.Transaction) { f.StuckReason = "kube-system/etcd: no space left on device" })
		s.Held = &state.Hold{Reason: "disk of cp-1 is being replaced", Since: golden.TimeAgo(10 * time.Minute)}
		s.LastSync = polled("Degraded", golden.NewRevision, "degraded: kube-system/etcd: no space left on device; the node is held")
	}),
	"rejected": standing(func(s *status.Node) {
		s.LastSync = polled("Refused", golden.NewRevision, "revision bbbbbbbbbbbb is blocked on this node since 2026-03-01 02:40:00Z, and is tried again only when its content changes, or after `perch retry`. What was wrong: "+golden.EtcdUnhealthy)
		for i, letter := range []string{"c", "d", "e", "f"} {
			s.Rejected = append(s.Rejected, status.Rejection{Digest: strings.Repeat(letter, 64), Commit: strings.Repeat(letter, 40), Subject: "a try", Reason: "kube-system/etcd: not healthy within 5m0s", Time: golden.TimeAgo(time.Duration(9-i) * 24 * time.Hour)})
		}
		s.Rejected = append(s.Rejected, status.Rejection{Digest: golden.NewRevision.Digest, Commit: golden.NewRevision.Commit, Subject: golden.NewRevision.Subject, Reason: golden.EtcdUnhealthy, Time: golden.TimeAgo(20 * time.Minute)})
	}),
	"put-off": standing(func(s *status.Node) {
		s.LastSync = polled("Refused", golden.NewRevision, "revision bbbbbbbbbbbb backs off until 2026-03-01 03:08:00Z, since it was rolled back on this node and is not known to be to blame; `perch retry` tries it at once. What was wrong: write kube-apiserver.yaml: no space left on device")
		s.Deferred = []status.Rejection{{Digest: golden.NewRevision.Digest, Commit: golden.NewRevision.Commit, Subject: golden.NewRevision.Subject, Reason: "write kube-apiserver.yaml: no space left on device", Time: golden.TimeAgo(2 * time.Minute), Until: golden.TimeAgo(-8 * time.Minute)}}
	}),
	"held": standing(func(s *status.Node) {
		s.Held = &state.Hold{Reason: "disk of cp-1 is being replaced", Since: golden.TimeAgo(3 * time.Hour)}
		s.LastSync = polled("Held", golden.NewRevision, "revision bbbbbbbbbbbb waits: this node is held since 2026-03-01T00:00:00Z: disk of cp-1 is being replaced; `perch release` lets it go on")
		s.LastSync.Wait = &state.Wait{Check: "hold", Reason: s.LastSync.Error}
	}),
	"held-by-file": standing(func(s *status.Node) {
		s.Held = &state.Hold{Reason: "nobody touches this one", Since: golden.TimeAgo(3 * time.Hour), File: "/etc/perch/hold"}
	}),
	"rolled-back-by-hand": standing(func(s *status.Node) {
		s.Held = &state.Hold{Reason: "API server slow since the push", Since: golden.TimeAgo(8 * time.Minute), Revision: golden.OldRevision.Digest}
		s.LastSync = polled("Held", golden.NewRevision, "revision bbbbbbbbbbbb waits: this node is held since 2026-03-01T02:52:00Z: API server slow since the push; `perch release` lets it go on")
		s.LastSync.Wait = &state.Wait{Check: "hold", Reason: s.LastSync.Error}
	}),
	"held-pod": standing(func(s *status.Node) {
		s.HeldPods = map[string]state.Hold{"kube-system/etcd": {Reason: "backup runs", Since: golden.TimeAgo(20 * time.Minute)}}
		s.LastSync = polled("Held", golden.NewRevision, "revision bbbbbbbbbbbb waits as a whole, since it changes Pod kube-system/etcd, which is held since 2026-03-01T02:40:00Z: backup runs; `perch release --pod kube-system/etcd` lets it go on")
		s.LastSync.Wait = &state.Wait{Check: "podHold", Reason: s.LastSync.Error, HeldPod: "kube-system/etcd"}
	}),
	"window": standing(func(s *status.Node) {
		s.LastSync = polled("Held", golden.NewRevision, "revision bbbbbbbbbbbb of commit b0b0b0b0b0b0 waits for a maintenance window, which opens at 2026-03-07 02:00 CET")
		s.LastSync.Wait = &state.Wait{Check: "window", Reason: s.LastSync.Error, Until: time.Date(2026, 3, 7, 1, 0, 0, 0, time.UTC)}
	}),
	"turn": standing(func(s *status.Node) {
		s.LastSync = polled("Held", golden.NewRevision, "commit b0b0b0b0b0b0 waits for a rollout slot: node cp-2 holds a rollout slot since 2026-03-01T02:57:00Z, and of group \"control-plane\" no more than 1 may be at once")
		s.LastSync.Wait = &state.Wait{Check: "turn", Reason: s.LastSync.Error, RetryAt: golden.TimeAgo(-5 * time.Second)}
	}),
	"etcd": standing(func(s *status.Node) {
		s.LastSync = polled("Held", golden.NewRevision, "revision bbbbbbbbbbbb waits, since it changes Pod kube-system/etcd: member cp-3 (https://192.0.2.3:2379) does not answer")
		s.LastSync.Wait = &state.Wait{Check: "etcd", Reason: s.LastSync.Error}
	}),
	"elsewhere": standing(func(s *status.Node) {
		s.LastSync = polled("Refused", golden.NewRevision, "commit b0b0b0b0b0b0 was rolled back on node cp-2 at 2026-03-01T02:40:00Z, and goes no further: push a fix, or, if it is not to blame, `perch retry --fleet --commit b0b0b0b0b0b0`. What was wrong there: "+golden.EtcdUnhealthy)
	}),
	"drift-and-alarm": standing(func(s *status.Node) {
		s.LastSync.Drift = []string{"etcd.yaml was edited", "kube-scheduler.yaml is gone"}
		s.LastSync.Alarm = "no acceptable commit has been seen since 2026-02-27T03:00:00Z"
		s.LastSync.Outcome, s.LastSync.Error = "Failed", "fetch https://git.example.com/fleet.git main: dial tcp 192.0.2.1:443: connect: connection refused"
		s.Live.Pods[0].Note = "edited since perch wrote it: the perch/digest that it still has is not that of its content"
	}),
	"unusable": standing(func(s *status.Node) {
		s.LastSync.Commit = golden.NewRevision.Commit
		s.LastSync.Outcome, s.LastSync.Error = "Failed", "commit b0b0b0b0b0b0 API server: audit policy: overlays/cp: base/etcd.yaml:9: spec.hostNetwrok: unknown field, did you mean hostNetwork?\nnothing was changed on this node; push a fix"
		s.LastSync.Newest = &state.NewestCommit{Commit: golden.NewRevision.Commit, Subject: golden.NewRevision.Subject, UnusableReason: s.LastSync.Error}
	}),
	"refused": standing(func(s *status.Node) {
		s.LastSync.Outcome, s.LastSync.Error = "Refused", "fetch https://git.example.com/fleet.git main: commit b0b0b0b0b0b0 is refused: main was moved to another history"
		s.LastSync.Newest = &state.NewestCommit{Commit: golden.NewRevision.Commit, UnusableReason: s.LastSync.Error}
	}),
	"upgraded-by-hand": standing(func(s *status.Node) {
		s.LastSync = polled("Held", golden.NewRevision, "revision bbbbbbbbbbbb of commit b0b0b0b0b0b0 waits, since it would undo what somebody has changed on this node, as `kubeadm upgrade` does: …")
		s.LastSync.Wait = &state.Wait{Check: "version", Reason: s.LastSync.Error}
		s.LastSync.Drift = []string{"kube-apiserver.yaml of Pod kube-system/kube-apiserver has version 1.37.2 now, not version 1.36.3"}
		s.UpgradeAdvice = "kube-system/etcd 3.6.8 is too old to go to 3.7"
	}),
	"mirror": standing(func(s *status.Node) {
		s.LastSync.Fallback = "fetch https://git.example.com/fleet.git main: list the refs: the server refuses this node (401 Unauthorized): renew its token"
	}),
	"agent-dead": standing(func(s *status.Node) {
		s.AgentRunning, s.Live, s.LiveError = false, nil, "read /etc/kubernetes/manifests: no such file or directory"
		s.LastSync.Time = golden.TimeAgo(26 * time.Hour)
	}),
	"nothing-answers": standing(func(s *status.Node) {
		s.Live.Kubelet.Healthy, s.Live.Kubelet.Reason = false, "connection refused"
		s.Live.Runtime.Healthy, s.Live.Runtime.Reason = false, "no such file or directory"
		s.Live.APIServer.Healthy, s.Live.APIServer.Reason, s.Live.Evidence = false, "connection refused", ""
		for i := range s.Live.Pods {
			p := &s.Live.Pods[i]
			*p = health.PodReport{File: p.File, Pod: p.Pod, Wave: p.Wave, Owned: true, DesiredDigest: p.DesiredDigest, Reason: "the kubelet's healthz: connection refused"}
		}
	}),
	"not-written-by-perch": standing(func(s *status.Node) {
		adopted := state.Origin{Digest: strings.Repeat("a", 64), Subject: "found on this node"}
		s.Confirmed = &adopted
		for i := range s.Live.Pods {
			p := &s.Live.Pods[i]
			p.Owned, p.RunningDigest = false, ""
			p.Note = "not perch's yet: without a perch/digest all that is known is that what runs is, by its UID, what the kubelet has read last"
		}
		s.Live.Pods[3].Ready, s.Live.Pods[3].Known, s.Live.Pods[3].Reason = false, false, "nobody says whether it is ready: the probe has no result yet"
	}),
	"unready": standing(func(s *status.Node) {
		pod := &s.Live.Pods[3]
		pod.Pod, pod.Ready, pod.Restarts = "a-namespace-with-a-long-name/a-scheduler-with-a-longer-one", false, 12
		pod.Reason = "pod a-namespace-with-a-long-name/a-scheduler-with-a-longer-one, container scheduler crashes again and again (12 times)"
	}),
}

func TestTheScreenInEveryState(t *testing.T) {
	for name, now := range statuses {
		t.Run(name, func(t *testing.T) {
			golden.AssertOutput(t, "status-"+name, now, func(out io.Writer) error { return printStatus(out, now, golden.Now, 0) })
		})
	}
	golden.AssertScreens(t, "status", statuses, func(now status.Node, width int, out io.Writer) error { return printStatus(out, now, golden.Now, width) })
}
