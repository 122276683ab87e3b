//go:build package

package packages

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/test/framework/node"
)

// rebooted: the machine is told to reboot in the middle of a change. The kubelet ends all Pods first, while the agent looks on. Nobody
// takes that for a fault of the change: no manifest is written, all comes up by itself, and the change comes to its end. Containers do
// not survive a boot; the Pods are the same.
func rebooted(r *rig) {
	r.endsPodsBeforeAShutdown()
	port, open := r.gate()
	r.git.Edit("node/web.yaml", "httpGet: {port: 8080, path: /readyz}", fmt.Sprintf("httpGet: {host: 127.0.0.1, port: %d}", port))
	r.git.Edit("node/web.yaml", "command: [app,", "command: [app, --ignore-sigterm,") // it takes all of its grace, 5 s
	commit := r.git.CommitAll("web: it is long until it is ready, and until it has ended")
	r.until(time.Minute, "the change is under way: the new web runs and is not ready", func() bool {
		web := r.pods()["web"]
		return strings.Contains(fmt.Sprint(web.Spec.Containers), "--ignore-sigterm") && web.Status.Phase == corev1.PodRunning && !node.Ready(&web)
	})
	manifests := r.manifests()
	r.staysUpAfterAll()
	before := r.lives()

	ctx, cancel := context.WithTimeout(r.Context(), 3*time.Minute)
	defer cancel()
	agent := r.property("perch", "MainPID")
	if err := r.g.Reboot(ctx, func() { r.looksOn(ctx, agent) }); err != nil {
		r.Fatal(err)
	}
	r.tl.Add("test    the machine is up again")
	r.followAgent()
	if err := r.g.AwaitKubelet(ctx); err != nil {
		r.Fatal(err)
	}
	r.runAgain(before)
	for name, now := range r.lives() {
		if now.uid != before[name].uid {
			r.Errorf("%s is another Pod now: it was %v, and is %v", name, before[name], now)
		}
	}
	r.wantPods("etcd", "web")
	r.wantProperties("perch", map[string]string{"ActiveState": "active", "NRestarts": "0"})
	if s := r.status(); s.InFlight == nil || s.InFlight.To.Commit != commit || s.InFlight.Back != nil || s.Confirmed.Commit != r.commit || len(s.Deferred) > 0 {
		r.Errorf("want the change to go on: %+v", s)
	}
	open()
	r.until(time.Minute, "the change is confirmed", func() bool { return r.confirmed(commit) })
	r.untouched(manifests)

	r.commit = r.git.Revert()
	r.until(time.Minute, "the revert is confirmed", func() bool { return r.confirmed(r.commit) })
}

// endsPodsBeforeAShutdown has the kubelet delay a shutdown until its Pods have ended, as kubespray does; kubeadm leaves that off.
func (r *rig) endsPodsBeforeAShutdown() {
	r.Helper()
	config := r.read(r.g.KubeletConfig)
	r.write(r.g.KubeletConfig, config+"shutdownGracePeriod: 20s\nshutdownGracePeriodCriticalPods: 10s\n", 0o644)
	r.restartKubelet()
}

func (r *rig) restartKubelet() {
	r.Helper()
	r.do("systemctl", "restart", "kubelet")
	r.until(time.Minute, "the kubelet delays a shutdown", func() bool {
		return strings.Contains(r.do("systemd-inhibit", "--list", "--no-pager"), "kubelet")
	})
}

// staysUpAfterAll: the machine is told to reboot, and then cannot. What the kubelet has ended for that comes back when it restarts.
func (r *rig) staysUpAfterAll() {
	r.Helper()
	before := r.lives()
	r.do("systemctl", "reboot")
	r.do("systemctl", "mask", "--runtime", "reboot.target") // before the Pods have ended
	defer func() {
		if r.Failed() {
			logind, _ := r.try("journalctl", "-u", "systemd-logind", "-n", "30", "--no-pager")
			r.Logf("logind says: %s", logind)
		}
	}()
	r.until(time.Minute, "the machine stays up, and its Pods have ended", func() bool {
		sandboxes, err := r.g.Sandboxes(r.Context())
		return err == nil && !slices.ContainsFunc(sandboxes, func(s *criv1.PodSandbox) bool { return s.State == criv1.PodSandboxState_SANDBOX_READY }) &&
			strings.Contains(r.do("busctl", "get-property", "org.freedesktop.login1", "/org/freedesktop/login1", "org.freedesktop.login1.Manager", "PreparingForShutdown"), "false")
	})
	r.do("systemctl", "unmask", "--runtime", "reboot.target")
	time.Sleep(5 * time.Second) // for what must not happen
	for name, pod := range r.pods() {
		r.tl.Add("test    now: %s", node.Describe(&pod))
		if pod.Status.Phase == corev1.PodRunning {
			r.Errorf("%s runs again by itself: then nobody has to restart the kubelet", name)
		}
	}
	r.restartKubelet()
	r.runAgain(before)
}

// runAgain waits until the Pods run in other containers than before; web is not ready yet.
func (r *rig) runAgain(before map[string]life) {
	r.Helper()
	r.until(time.Minute, "the Pods run again, in new containers", func() bool {
		for name, pod := range r.pods() {
			running := pod.Status.Phase == corev1.PodRunning && (name == "web" || node.Ready(&pod))
			if !running || pod.Status.ContainerStatuses[0].ContainerID == before[name].container {
				return false
			}
		}
		return true
	})
}

// looksOn returns when the agent has ended, and checks that it has seen Pods that the kubelet had ended before.
func (r *rig) looksOn(ctx context.Context, agent string) {
	r.Helper()
	var since time.Time
	for r.exists("/proc/"+agent) && ctx.Err() == nil {
		pods, _ := r.g.Pods(ctx) // the kubelet may be gone before the agent is
		for _, pod := range pods {
			for _, condition := range pod.Status.Conditions {
				if condition.Type == corev1.DisruptionTarget && since.IsZero() {
					since = time.Now()
					r.tl.Add("test    seen: the kubelet ends %s: %s", pod.Name, condition.Message)
				}
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
	if looked := time.Since(since); since.IsZero() || looked < 2*time.Second {
		r.Errorf("the agent was to see Pods that were ended for the shutdown, for some seconds: since %s", since)
	} else {
		r.tl.Add("test    the agent has seen that for %.1f s, and has ended", looked.Seconds())
	}
}

// gate is a server for a probe, which fails until the gate is open.
func (r *rig) gate() (port int, open func()) {
	r.Helper()
	listener, err := r.g.Listen("127.0.0.1:0")
	if err != nil {
		r.Fatal(err)
	}
	var isOpen atomic.Bool
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !isOpen.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})}
	go server.Serve(listener)
	r.Cleanup(func() { server.Close() })
	return listener.Addr().(*net.TCPAddr).Port, func() { isOpen.Store(true) }
}
