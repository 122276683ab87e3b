//go:build e2efleet

package hosts

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

var (
	hostCommandPattern = regexp.MustCompile(`(?m)^ *([\w-]+)# (.*)$`)
	copyTargetPattern  = regexp.MustCompile(`^scp (.*) [\w-]+:(\S+)$`)
	// placeholders maps the parts of printed commands to the patterns that find their values in earlier output.
	placeholders = map[string]*regexp.Regexp{
		" KEY":           regexp.MustCompile(`(?m)^([0-9a-f]{64})$`),
		" ID":            regexp.MustCompile(`Member +([0-9a-f]+) added`),
		"kubeadm join …": regexp.MustCompile(`(?m)^(kubeadm join .*--control-plane.*)$`),
	}
)

func TestExternalEtcd_ReplacesMachines(t *testing.T) {
	r := newRig(t, cluster.ExternalOptions{})
	for _, h := range r.Hosts() {
		r.setUp(h, "")
	}
	r.step("an etcd host", func() {
		lost := r.EtcdHosts[2]
		r.check(lost.Wipe(t.Context()))
		printed := r.on(r.EtcdHosts[1], "perch etcd remove-member --yes "+lost.Name)
		r.inClone(regexp.MustCompile(`(?m)^ +perch node add .*`).FindString(printed)+"; git commit -qam 'Replace a host'", 0)
		r.check(cluster.StartStandaloneKubelet(t.Context(), lost))
		r.followSteps(printed, lost)
		r.awaitOutput(lost, "perch status", "State: Confirmed")
		r.on(lost, "perch check", "3 members healthy")
	})
	r.step("a control-plane node", func() {
		lost := r.ControlPlanes[0]
		r.check(lost.Wipe(t.Context()))
		printed := r.inClone(fmt.Sprintf("perch node add %s --ip %s --replaces %[1]s; git commit -qam 'Replace a node' --allow-empty", lost.Name, lost.IP), 0)
		testutil.Await(r.t, time.Minute, "the Node is deleted", func() bool {
			return cluster.IsNotFound(r.Do(t.Context(), http.MethodDelete, "/api/v1/nodes/"+lost.Name, nil, nil))
		})
		r.awaitFleet(append(slices.Clone(r.EtcdHosts), lost)...)
		r.followSteps(printed, lost)
		r.awaitOutput(lost, "perch fleet status", "2 of 2 nodes updated")
		r.proveBackup(lost)
	})
}

// followSteps runs each printed command on its machine. Only scp and kubeadm's preflight checks are replaced.
func (r *rig) followSteps(printed string, joining *node.Host) {
	r.t.Helper()
	components, err := built.Components()
	r.check(err)
	exports := "PATH=" + components + "/kubectl/bin:$PATH\n"
	var outputs string
	if len(r.EtcdHosts) > 0 {
		printed = strings.ReplaceAll(printed, "CA_HOST", r.EtcdHosts[0].Name)
	}
	for _, match := range hostCommandPattern.FindAllStringSubmatch(printed, -1) {
		h := r.Hosts()[slices.IndexFunc(r.Hosts(), func(h *node.Host) bool { return h.Name == match[1] })]
		command := strings.Replace(match[2], "COMMIT", r.git.Head(), 1)
		for placeholder, pattern := range placeholders {
			if value := pattern.FindStringSubmatch(outputs); value != nil {
				command = strings.Replace(command, placeholder, " "+value[1], 1)
			}
		}
		switch copied := copyTargetPattern.FindStringSubmatch(command); {
		case copied != nil:
			command = "cp " + copied[1] + " " + joining.Path(copied[2])
		case strings.HasPrefix(command, "export "):
			exports += command + "\n"
		case strings.Contains(command, "kubeadm join"):
			command += " --skip-phases=preflight"
		case command == "perch setup --start" && slices.Contains(r.EtcdHosts, h): // The promotion must not wait for it.
			command += " > setup.log 2>&1 &"
		}
		outputs += r.on(h, exports+command)
	}
}
