//go:build e2efleet

package multinode

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/cluster"
)

const (
	nodeMachineID  = "0123456789abcdef0123456789abcdef"
	otherMachineID = "fedcba9876543210fedcba9876543210"

	// reachedReboot is the failure with which these tests end a playbook that has drained a node.
	reachedReboot = "the playbook has reached the reboot"
	wrongBootID   = "does not have the boot ID of cp-3"
	limitAdvice   = "--limit GROUP"
)

// otherBootPython runs a host's tasks with another boot ID, because all test nodes share that of this machine.
const otherBootPython = `#!/bin/sh
PATH=%[1]s:/usr/sbin:/usr/bin exec %[2]s unshare --mount %[3]s sh -ec '
mount --bind %[1]s/boot_id /proc/sys/kernel/random/boot_id
mount --bind %[1]s/machine-id /etc/machine-id
exec /usr/bin/python3 "$@"' sh "$@"
`

func TestPlaybook_ActsOnlyOnItsOwnNodes(t *testing.T) {
	ctx := limit(t, 20*time.Minute)
	w := &world{t: t, Cluster: cluster.Start(t, cluster.Options{Kubeadm: true})} // Each node has its own /etc/machine-id.
	if err := w.Boot(ctx); err != nil {
		t.Fatal(err)
	}
	a := w.newAnsible(ctx)
	last := w.Nodes[2]
	_, err := last.Do(ctx, "sh", "-ec", "rm -f /etc/machine-id; echo "+nodeMachineID+" >/etc/machine-id")
	err = errors.Join(err, last.RestartKubelet(ctx), a.write("restart.yaml", "- ansible.builtin.fail: {msg: "+reachedReboot+"}\n"))
	if err != nil {
		t.Fatal(err)
	}
	a.kubectl(ctx, "wait", "node/cp-3", "--for=jsonpath={.status.nodeInfo.machineID}="+nodeMachineID, "--timeout=2m")
	wantFailure := func(args []string, texts ...string) {
		w.t.Helper()
		output, err := a.play(ctx, args[0], args[1:]...)
		a.wantFailure(output, err, texts...)
	}
	rebootAll := []string{"reboot.yaml"}
	rebootLast := []string{"reboot.yaml", "--limit=cp-3", "-e", "maintenance_kubectl_host=cp-1"}

	a.replaceHost(last, nodeMachineID)
	w.run("a clone of a ready Node stops both playbooks on all hosts", func(*testing.T) {
		wantFailure(rebootAll, wrongBootID, limitAdvice)
		output, err := a.playUpgrade(ctx, "finish")
		a.wantFailure(output, err, wrongBootID, limitAdvice)
		a.wantOnlyCordoned(ctx, "")
	})
	w.run("a host without a Node gets the same advice", func(*testing.T) {
		wantFailure([]string{"reboot.yaml", "-e", "maintenance_node_name=cp-9"}, "finds no Node cp-9", limitAdvice)
	})
	w.run("a run that is limited to one cluster proceeds", func(*testing.T) {
		wantFailure([]string{"reboot.yaml", "--limit=cp-1,cp-2"}, reachedReboot)
	})
	w.run("a variable turns the check off", func(*testing.T) {
		wantFailure(append(rebootLast, "-e", "maintenance_check_identity=false"), reachedReboot)
	})

	last.StopKubelet()
	a.kubectl(ctx, "wait", "node/cp-3", "--for=condition=Ready=Unknown", "--timeout=3m")
	unready := func(*testing.T) {
		a.replaceHost(last, otherMachineID)
		wantFailure(rebootLast, wrongBootID)
		a.replaceHost(last, nodeMachineID, "--net")
		wantFailure(rebootLast, wrongBootID)
		a.replaceHost(last, nodeMachineID)
		wantFailure(rebootLast, reachedReboot)
	}
	w.run("an unready Node needs the machine ID and an address", unready)
	useCurrentAnsible(t)
	w.run("so it does with the current Ansible", unready)
}

// replaceHost puts another machine behind a name of the inventory. It has the node's addresses, unless the flags for
// unshare include --net.
func (a *ansible) replaceHost(m *cluster.Member, machineID string, unshareFlags ...string) {
	a.t.Helper()
	python := fmt.Sprintf(otherBootPython, filepath.Join(a.dir, m.Name), m.EnterCommand(), strings.Join(unshareFlags, " "))
	err := errors.Join(
		a.write(m.Name+"/python", python),
		a.write(m.Name+"/boot_id", "00000000-1111-2222-3333-444444444444\n"),
		a.write(m.Name+"/machine-id", machineID+"\n"),
	)
	if err != nil {
		a.t.Fatal(err)
	}
}
