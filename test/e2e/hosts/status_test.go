//go:build e2efleet

package hosts

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

// raiseNoSpace raises the alarm with which a full etcd rejects all writes.
const raiseNoSpace = `cd /etc/kubernetes/pki/etcd
call() { curl -fsS --cacert ca.crt --cert healthcheck-client.crt --key healthcheck-client.key "https://127.0.0.1:2379/v3/maintenance/$1" -d "$2"; }
member=$(call status '{}' | sed 's/.*"member_id": *"\([0-9]*\)".*/\1/')
call alarm '{"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": "'"$member"'"}'`

// TestStatus_ReadsNodesWithAKubeconfig reads three nodes from outside, through kubelets with kubeadm's settings.
func TestStatus_ReadsNodesWithAKubeconfig(t *testing.T) {
	r := newStackedRig(t, 3)
	first, second, third := r.ControlPlanes[0], r.ControlPlanes[1], r.ControlPlanes[2]
	r.step("each node has its own status and history", func() {
		for _, h := range r.ControlPlanes {
			r.awaitOnLaptop("perch status "+h.Name, "Health: healthy")
			r.inClone("perch history "+h.Name, 0, "Adopt the control plane")
		}
		r.on(first, "env -u KUBECONFIG perch status "+second.Name, "As of:", "Node: "+second.Name)
	})
	r.step("a worker and an operator are denied", func() {
		for _, user := range []string{"system:node:worker-1 --org system:nodes", "perch:node:worker-1 --org perch:nodes", "alice --org perch:operators"} {
			file := filepath.Join(r.t.TempDir(), "kubeconfig")
			r.on(first, "kubeadm kubeconfig user --client-name "+user+" | sed s/"+cluster.EndpointName+"/"+r.Switch.IP+"/ > "+file)
			r.inClone("perch status "+first.Name+" --kubeconfig "+file, 1, "forbidden", "ssh -t "+first.Name+" sudo perch status")
		}
	})
	r.step("a hold has its reason", func() {
		r.on(second, "perch hold --reason 'replacing a disk'")
		r.awaitOnLaptop("perch status "+second.Name, "replacing a disk")
	})
	r.on(third, `kill -KILL "$(cat /run/perch.pid)"`) // Its file ages during the next steps.
	r.step("a crashed scheduler has its output", func() {
		r.on(second, `sed -i 's/^    - kube-scheduler$/&\n    - --no-such-flag/' /etc/kubernetes/manifests/kube-scheduler.yaml`)
		r.awaitOnLaptop("perch status "+second.Name, "unknown flag: --no-such-flag")
	})
	r.step("a full etcd has its alarm", func() {
		r.on(first, raiseNoSpace, "NOSPACE")
		r.awaitOnLaptop("perch status "+first.Name, "NOSPACE")
	})
	r.step("a killed agent is not healthy", func() {
		r.awaitOnLaptop("perch status "+third.Name, "may have been killed")
		r.inClone("perch status -o json "+third.Name, 1, `"health": "Unknown"`, `"agent": false`,
			"ssh -t "+third.Name+" sudo perch status")
	})
	r.step("the setting deletes the file of a killed agent", func() {
		r.on(third, "echo 'state: {statusDir: none}' >> /etc/perch/perch.yaml; systemctl start perch")
		r.awaitOnLaptop("perch status "+third.Name, "has no status file")
	})
}

// awaitOnLaptop repeats a perch command, with only the administrator's kubeconfig, until it prints a text.
func (r *rig) awaitOnLaptop(command, want string) {
	r.t.Helper()
	var output string
	defer func() { r.Say("laptop$ %s\n%s", command, output) }()
	laptop := testutil.In(r.t, r.t.TempDir(), "KUBECONFIG="+r.Kubeconfig, testutil.Path(filepath.Dir(agenttest.Perch())))
	for deadline := time.Now().Add(4 * time.Minute); !hasText(output, want); time.Sleep(2 * time.Second) {
		if time.Now().After(deadline) {
			r.t.Fatalf("%q does not print %q", command, want)
		}
		output = laptop.Script(command).Output
	}
}
