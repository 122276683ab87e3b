//go:build e2e

package fleetpage

import (
	"context"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
	"github.com/perch-gitops/perch/test/framework/apiserver"
)

const (
	namespace = "perch-system"
	before    = "1111111111111111111111111111111111111111"
	after     = "2222222222222222222222222222222222222222"
)

// rollout is what the fleet file would say.
var rollout = []nodeselect.Group{
	{Name: "canary"},
	{Name: "control-plane", Soak: metav1.Duration{Duration: time.Hour}},
	{Name: "edge", MaxUnavailable: &intstr.IntOrString{Type: intstr.String, StrVal: "40%"}},
}

// agent is that of one node, without its kubelet: what it tells the cluster it tells by its own code.
type agent struct {
	*fleet.Cluster
	now status.Node
}

// site is a cluster with a fleet.
type site struct {
	*apiserver.Cluster
	kubeconfig string
	agents     map[string]*agent
}

func startSite(t *testing.T) *site {
	t.Helper()
	s := &site{Cluster: apiserver.Start(t, apiserver.Options{}), agents: map[string]*agent{}}
	s.kubeconfig = s.Kubeconfig(t, "operator", pkix.Name{CommonName: "operator", Organization: []string{"system:masters"}})
	s.create(t, "/api/v1/namespaces", corev1.Namespace{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Namespace"}, ObjectMeta: metav1.ObjectMeta{Name: namespace}})
	for group, names := range map[int][]string{0: {"canary-1"}, 1: {"cp-1", "cp-2", "cp-10"}, 2: {"edge-1", "edge-2", "edge-3", "edge-4", "edge-5"}} {
		for _, name := range names {
			s.join(t, name, group)
		}
	}
	return s
}

func (s *site) create(t *testing.T, path string, object any) {
	t.Helper()
	if code := s.Do(t, http.MethodPost, path, object, nil); code != http.StatusCreated {
		t.Fatalf("create at %s: %d", path, code)
	}
}

func (s *site) deleteNode(t *testing.T, name string) {
	t.Helper()
	if code := s.Do(t, http.MethodDelete, "/api/v1/nodes/"+name, nil, nil); code != http.StatusOK {
		t.Fatalf("delete node %s: %d", name, code)
	}
}

// nodeOf is what a kubelet registers.
func nodeOf(name string) corev1.Node {
	return corev1.Node{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Node"}, ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{}, Annotations: map[string]string{}},
		Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}}}
}

// join has a node in the cluster whose agent runs the commit of before.
func (s *site) join(t *testing.T, name string, group int) {
	t.Helper()
	s.create(t, "/api/v1/nodes", nodeOf(name))
	quiet := logrus.New()
	quiet.SetOutput(io.Discard)
	config := fleet.Config{Access: apiclient.Access{Kubeconfig: s.kubeconfig, Node: name, Namespace: namespace, Version: "v0", Log: quiet}}
	place := &nodeselect.Place{Group: rollout[group], Index: group, Before: rollout[:group]}
	runs := &state.Origin{Commit: before}
	a := &agent{fleet.New(config, t.TempDir()), status.Node{Place: place, Desired: runs, Confirmed: runs}}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); a.Serve(ctx) }()
	t.Cleanup(func() { cancel(); <-ended })
	a.became(before, "Confirmed", 0, "")
	s.agents[name] = a
	s.settle(t, name, true)
}

// became has the agent report an outcome, and remember the change that led to it.
func (a *agent) became(commit, outcome string, away state.Seconds, reason string) {
	ended := time.Now()
	about := state.Origin{Commit: commit}
	a.Report(status.Summary{Outcome: lifecycle.Outcome(outcome), Confirmed: about, Since: ended, Message: reason})
	a.now.Records = append(a.now.Records, state.Record{Origin: about, Outcome: lifecycle.Outcome(outcome), Started: ended.Add(-42 * time.Second), Ended: ended, Reason: reason, Downtime: &state.Downtime{Total: away}})
}

// settle makes known where an agent stands, and releases its slot if its node is healthy.
func (s *site) settle(t *testing.T, name string, healthy bool) {
	t.Helper()
	now := s.agents[name].now
	if !healthy {
		now.InProgress = &state.Transaction{}
	}
	if s.agents[name].SyncStatus(t.Context(), now) != 0 {
		t.Fatalf("node %s could not say where it stands", name)
	}
}

// pushed has all agents look at a commit, and wait for a slot.
func (s *site) pushed(t *testing.T, commit string) {
	t.Helper()
	for name, a := range s.agents {
		a.now.Desired, a.now.Wait = &state.Origin{Commit: commit, Digest: "d"}, &state.Wait{Check: "turn"}
		s.settle(t, name, false)
	}
}

// takes acquires a slot as the agent does.
func (s *site) takes(t *testing.T, name string) {
	t.Helper()
	if err := s.agents[name].Acquire(t.Context(), s.agents[name].now, false); err != nil {
		t.Fatalf("node %s gets no slot: %v", name, err)
	}
	s.agents[name].now.Wait = nil
	s.settle(t, name, false)
}

// confirms a commit, after a change in which the API server was away for some seconds.
func (s *site) confirms(t *testing.T, name, commit string, away state.Seconds) {
	t.Helper()
	a := s.agents[name]
	a.now.Confirmed, a.now.Desired, a.now.Wait = &state.Origin{Commit: commit}, &state.Origin{Commit: commit}, nil
	a.became(commit, "Confirmed", away, "")
	s.settle(t, name, true)
}

// control is what an operator writes; nil removes it.
func (s *site) control(t *testing.T, annotations map[string]string) {
	t.Helper()
	path := "/apis/coordination.k8s.io/v1/namespaces/" + namespace + "/leases"
	s.Do(t, http.MethodDelete, path+"/"+fleet.ControlLease, nil, nil)
	if annotations == nil {
		return
	}
	s.create(t, path, coordinationv1.Lease{TypeMeta: metav1.TypeMeta{APIVersion: "coordination.k8s.io/v1", Kind: "Lease"},
		ObjectMeta: metav1.ObjectMeta{Name: fleet.ControlLease, Namespace: namespace, Labels: map[string]string{"perch/control": ""}, Annotations: annotations}})
}

// crowd has a thousand more nodes in ten more groups, whose agents have written what agents write.
func (s *site) crowd(t *testing.T) {
	t.Helper()
	for i := range 1000 {
		group := i / 100
		object := nodeOf(fmt.Sprintf("worker-%d", i))
		commit := before
		if i%100 < 30 {
			commit = after
		}
		object.Labels = map[string]string{fleet.LabelGroup: fmt.Sprintf("zone-%d", group), fleet.LabelCommit: commit}
		object.Annotations = map[string]string{fleet.AnnotationDesired: after, fleet.AnnotationWaitingFor: "turn", fleet.AnnotationOutcome: "Waiting",
			fleet.AnnotationPlace: fmt.Sprintf(`{"index":%d,"maxUnavailable":"10%%","soak":"5m0s"}`, group+3), fleet.AnnotationHistory: changes(i)}
		if commit == after {
			object.Annotations[fleet.AnnotationWaitingFor], object.Annotations[fleet.AnnotationOutcome] = "", "Confirmed"
		}
		if i%97 == 5 {
			object.Status.Conditions[0].Status = corev1.ConditionFalse
		}
		s.create(t, "/api/v1/nodes", object)
	}
}

// changes are five of some hours ago.
func changes(seed int) string {
	text := "["
	for i := range 5 {
		ended := time.Now().Add(-time.Duration(seed%600+200*(4-i)) * time.Minute)
		if i > 0 {
			text += ","
		}
		text += fmt.Sprintf(`{"commit":"%s","outcome":"Confirmed","started":"%s","ended":"%s","away":%d.5}`, before, ended.Add(-time.Minute).Format(time.RFC3339), ended.Format(time.RFC3339), seed%13)
	}
	return text + "]"
}
