//go:build e2e

package singlenode

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/node"
)

// The regular Pod is the kubelet's way to the API server, so the kubelet never learns of its deletion. The test follows the advice.
func TestStandIn_BecomesStaticDespiteAHungPod(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	haproxy, err := built.Haproxy()
	must(err)
	r := controlPlane(t, node.Options{Name: "hung-1"}, "deadline: 2m, soak: 3s")
	_, err = r.n.MountVolumes(t.Context())
	must(err)
	b := balancer{address: fmt.Sprintf("%s:%d", r.n.IP, r.freePort()), haproxy: haproxy}
	r.sub("Bootstrap", (*rig).bootstrap)
	b.isAPod(r)
	b.getsAStandIn(r)
	r.edit("standins/haproxy/pod.yaml", "    perch/stands-in-until: ready\n", "")
	exclusive := r.pushed("Never run both Pods")
	r.until(2*time.Minute, "the commit is confirmed", func() bool { return r.confirmed(exclusive) })

	kubeconfig := filepath.Join(r.n.KubeconfigDir, "kubelet.conf")
	direct, err := os.ReadFile(kubeconfig)
	must(err)
	must(os.WriteFile(kubeconfig, []byte(strings.ReplaceAll(string(direct), fmt.Sprintf("%s:%d", r.n.IP, r.n.APIServer), b.address)), 0o600))
	must(r.n.RestartKubelet(t.Context()))
	r.until(2*time.Minute, "the kubelet has its Pods", func() bool {
		_, err := r.podsNow()
		return err == nil
	})
	must(r.n.SignalProgram("haproxy", syscall.SIGSTOP))

	r.edit("standins/haproxy/pod.yaml", "perch/stands-in-for", "example.com/stood-in-for")
	static := r.pushed("Make the load balancer a static Pod")
	must(r.n.APIDelete(t.Context(), podsPath+"/haproxy"))
	r.until(2*time.Minute, "the commit waits for the regular Pod", func() bool {
		_, status := r.perch("status", "-o", "json")
		return strings.Contains(status, "reboot this node")
	})
	r.reboot()
	r.git.away.Store(false)
	r.until(6*time.Minute, "the static Pod serves", func() bool { return r.confirmed(static) && b.answers(t.Context()) == nil })
}
