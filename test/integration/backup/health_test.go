//go:build e2e

package backup

import (
	"encoding/json"
	"os"
	"strconv"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

// wantEtcdCheck checks the result "etcd" of `perch check`. The node has no kubelet, so other checks fail in any case.
func (r *rig) wantEtcdCheck(wantStatus, wantText string) {
	r.Helper()
	var report struct {
		Checks []struct{ Name, Status, Message, Fix string }
	}
	output, _ := r.command("check", "-o", "json").Output() // The exit code is always 1.
	r.check(json.Unmarshal(output, &report))
	for _, result := range report.Checks {
		if result.Name == "etcd" && result.Status == wantStatus && strings.Contains(result.Message+result.Fix, wantText) {
			return
		}
	}
	r.Errorf("the check etcd lacks the status %s with %q:\n%s", wantStatus, wantText, output)
}

// awaitStatus runs an agent until its status has a text.
func (r *rig) awaitStatus(text string) {
	r.Helper()
	_, stop := r.startAgent()
	defer stop()
	r.until("the status has "+text, func() bool {
		output, _ := r.command("status", "-o", "json").Output() // The agent may still be starting.
		return strings.Contains(string(output), text)
	})
}

// newMatchingExternalRig returns a node with an external etcd on which the check "etcd" passes.
func newMatchingExternalRig(t *testing.T) *rig {
	t.Helper()
	r := newExternalRig(t)
	r.editConfig("health:", "etcd: {image: 'etcd:3.7.3-0'}\nhealth:")
	return r
}

func TestCheck_FailsForAnUnhealthyEtcd(t *testing.T) {
	for kind, create := range map[string]func(*testing.T) *rig{
		"a member":         func(t *testing.T) *rig { t.Helper(); return newRig(t) },
		"an external etcd": newMatchingExternalRig,
	} {
		t.Run(kind+" is emptied", func(t *testing.T) {
			r := create(t)
			r.check(r.put("/registry/later", nil))
			r.awaitStatus(`"position"`)
			r.wantEtcdCheck("pass", "healthy")
			r.replaceEtcd()
			r.wantEtcdCheck("fail", "let the agent run")

			// The loss outlasts the agent, and a revision that has caught up.
			r.awaitStatus(`"loss": "its revision fell from 3 to 2"`)
			r.check(r.put("/registry/later", nil))
			r.wantEtcdCheck("fail", "run `perch retry`")
			r.run("retry", 0, "accepted etcd's present data")
			r.wantEtcdCheck("pass", "healthy")
			if output := r.run("status -o json", 0); strings.Contains(output, `"loss"`) {
				t.Errorf("the status still has the loss:\n%s", output)
			}
		})
		t.Run(kind+" is full", func(t *testing.T) {
			r := create(t)
			alarm := &etcdserverpb.AlarmRequest{Action: etcdserverpb.AlarmRequest_ACTIVATE, Alarm: etcdserverpb.AlarmType_NOSPACE}
			_, err := etcdserverpb.NewMaintenanceClient(r.conn).Alarm(t.Context(), alarm)
			r.check(err)
			r.wantEtcdCheck("fail", "NOSPACE")
		})
		t.Run(kind+" has no quorum", func(t *testing.T) {
			r := create(t)
			request := &etcdserverpb.MemberAddRequest{PeerURLs: []string{"unix://never-started:1"}}
			_, err := etcdserverpb.NewClusterClient(r.conn).MemberAdd(t.Context(), request)
			r.check(err)
			r.until("the leader steps down", func() bool {
				status, err := etcdserverpb.NewMaintenanceClient(r.conn).Status(t.Context(), &etcdserverpb.StatusRequest{})
				return err == nil && status.GetLeader() == 0
			})
			r.wantEtcdCheck("fail", "start or reconnect the members")
			r.awaitStatus(`"noQuorum": true`)
		})
	}
	t.Run("an external etcd has split", func(t *testing.T) {
		r, other := newMatchingExternalRig(t), newRig(t)
		server, err := os.ReadFile(r.path("manifests/kube-apiserver.yaml"))
		r.check(err)
		r.write("manifests/kube-apiserver.yaml", strings.Replace(string(server), "127.0.0.1:1,", other.endpoint+",", 1))
		r.wantEtcdCheck("fail", "belongs to another cluster")
	})
}

func TestRemoveMember_AfterAFailedJoin(t *testing.T) {
	r := newRig(t)
	request := &etcdserverpb.MemberAddRequest{PeerURLs: []string{"unix://never-started:1"}, IsLearner: true}
	response, err := etcdserverpb.NewClusterClient(r.conn).MemberAdd(t.Context(), request)
	r.check(err)
	command := "etcd remove-member " + strconv.FormatUint(response.GetMember().GetID(), 16)
	r.wantEtcdCheck("fail", command)
	_, steps, _ := strings.Cut(r.run(command+" --yes", 0, "kubectl delete node NODE", "replace NODE"), "What is left to do")
	if strings.Contains(steps, "(unix://") {
		t.Errorf("the steps use the member's description as a name:\n%s", steps)
	}
	r.wantEtcdCheck("pass", "1 member healthy")
}
