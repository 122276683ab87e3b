//go:build e2e

package fleetcommands

import (
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
	"github.com/perch-gitops/perch/test/framework/apiserver"
)

var (
	oldCommit = strings.Repeat("a0", 20)
	newCommit = strings.Repeat("b1", 20)
)

var (
	adminName    = pkix.Name{CommonName: "root", Organization: []string{"system:masters"}}
	strangerName = pkix.Name{CommonName: "stranger"}
)

// site is a cluster with examples/cluster in force, three Nodes with what their agents have for rollout slots, and an operator.
type site struct {
	*apiserver.Cluster
	t        *testing.T
	bin      string
	operator string // a kubeconfig of group perch:operators
	agents   map[string]*agent
}

// agent is the part of one that asks for rollout slots.
type agent struct {
	*fleet.Cluster
	now status.Node
}

// runs has the agent's node run a commit.
func (a *agent) runs(commit string) { a.now.Confirmed = &state.Origin{Commit: commit} }

// rejects has the new commit be rolled back on its node.
func (a *agent) rejects(at time.Time) {
	a.now.Rejected = []status.Rejection{{Digest: a.now.Desired.Digest, Commit: newCommit, Reason: "etcd crashes", Time: at.UTC().Truncate(time.Second)}}
}

var collections = map[string]string{
	"Namespace":                        "/api/v1/namespaces",
	"ClusterRole":                      "/apis/rbac.authorization.k8s.io/v1/clusterroles",
	"ClusterRoleBinding":               "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
	"Role":                             "/apis/rbac.authorization.k8s.io/v1/namespaces/NAMESPACE/roles",
	"RoleBinding":                      "/apis/rbac.authorization.k8s.io/v1/namespaces/NAMESPACE/rolebindings",
	"ValidatingAdmissionPolicy":        "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies",
	"ValidatingAdmissionPolicyBinding": "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings",
}

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{Cluster: apiserver.Start(t, apiserver.Options{}), t: t, bin: buildPerch(t), agents: map[string]*agent{}}
	s.operator = s.Kubeconfig(t, "olga", pkix.Name{CommonName: "olga", Organization: []string{"perch:operators"}})
	return s
}

// applyExamples is kubectl apply -k examples/cluster.
func (s *site) applyExamples() {
	s.t.Helper()
	s.eventually("the namespace default", func() bool { return s.Do(s.t, http.MethodGet, "/api/v1/namespaces/default", nil, nil) == http.StatusOK })
	rendered, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), "../../../examples/cluster")
	if err != nil {
		s.t.Fatal(err)
	}
	for _, r := range rendered.Resources() {
		data, err := r.MarshalJSON()
		if err != nil {
			s.t.Fatal(err)
		}
		path := strings.Replace(collections[r.GetKind()], "NAMESPACE", r.GetNamespace(), 1) + "/" + r.GetName()
		if answer := s.Ask(s.t, s.Admin, http.MethodPatch, path+"?fieldManager=test&force=true", "application/apply-patch+yaml", data); answer.Code/100 != 2 {
			s.t.Fatalf("apply %s: %d %s", path, answer.Code, answer.Body)
		}
	}
}

// node makes a Node that is Ready, and its agent.
func (s *site) node(name string, place nodeselect.Place) {
	s.t.Helper()
	object := map[string]any{"apiVersion": "v1", "kind": "Node", "metadata": map[string]any{"name": name, "labels": map[string]any{"node-role.kubernetes.io/control-plane": ""}},
		"status": map[string]any{"conditions": []any{map[string]any{"type": "Ready", "status": "True"}}}}
	if code := s.Do(s.t, http.MethodPost, "/api/v1/nodes", object, nil); code != http.StatusCreated {
		s.t.Fatalf("create node %s: %d", name, code)
	}
	s.Kubeconfig(s.t, "agent-"+name, pkix.Name{CommonName: "perch:node:" + name, Organization: []string{"perch:nodes"}})
	a := &agent{s.restarted(name, s.t.TempDir()), status.Node{Place: &place, Desired: &state.Origin{Commit: newCommit, Digest: "d"}, Wait: &state.Wait{Check: lifecycle.CheckSlot}}}
	a.runs(oldCommit)
	s.agents[name] = a
}

// restarted is a node's agent without what it remembers in its process.
func (s *site) restarted(name, dir string) *fleet.Cluster {
	s.t.Helper()
	log := logrus.New()
	log.SetOutput(io.Discard)
	return fleet.New(fleet.Config{Access: apiclient.Access{Kubeconfig: s.At("agent-" + name + ".conf"), Namespace: "perch-system", Node: name, Version: "v0", Log: log}}, dir)
}

// degrade has a Node say what an agent reports of one that is unhealthy.
func (s *site) degrade(name string) {
	s.t.Helper()
	patch := map[string]any{"metadata": map[string]any{"annotations": map[string]any{fleet.AnnotationOutcome: "Degraded", fleet.AnnotationMessage: "etcd does not get healthy"}}}
	if answer := s.Ask(s.t, s.Admin, http.MethodPatch, "/api/v1/nodes/"+name, "application/merge-patch+json", patch); answer.Code != http.StatusOK {
		s.t.Fatalf("%d %s", answer.Code, answer.Body)
	}
}

// take asks for a slot for a node; nil: it holds one.
func (s *site) take(name string) error {
	a := s.agents[name]
	return a.Acquire(s.t.Context(), a.now, false)
}

// waits has a node ask for a slot, in vain, and for that reason.
func (s *site) waits(name, reason string) {
	s.t.Helper()
	err := s.take(name)
	var wait *rule.RetryAfterError
	if !errors.As(err, &wait) || !strings.Contains(err.Error(), reason) {
		s.t.Errorf("node %s: %v, want it to wait: %s", name, err, reason)
	}
}

func (s *site) takes(name string) {
	s.t.Helper()
	if err := s.take(name); err != nil {
		s.t.Errorf("node %s: %v, want it to hold a slot", name, err)
	}
}

// settle has a node say where it stands, and release its slot if it is healthy. It returns when to say again what could not be said.
func (s *site) settle(name string, healthy bool) time.Duration {
	now := s.agents[name].now
	if !healthy {
		now.InProgress = &state.Transaction{}
	}
	return s.agents[name].SyncStatus(s.t.Context(), now)
}

func (s *site) eventually(what string, is func() bool) {
	s.t.Helper()
	testutil.Await(s.t, 2*time.Minute, what, is)
}

// perch runs the program as the operator, on a machine that is no node. It wants one exit code and some words, and returns what was said.
func (s *site) perch(code int, words string, args ...string) string {
	s.t.Helper()
	return s.perchOf(s.operator, code, words, args...)
}

func (s *site) perchOf(kubeconfig string, code int, words string, args ...string) string {
	s.t.Helper()
	return testutil.In(s.t, "", "KUBECONFIG="+kubeconfig).Run(filepath.Join(s.bin, "perch"), append(args, "--config", s.At("none.yaml"))...).Want(code, words)
}

// annotations are those of a Lease.
func (s *site) annotations(lease string) map[string]string {
	s.t.Helper()
	var found struct {
		Metadata struct{ Annotations map[string]string }
	}
	if code := s.Do(s.t, http.MethodGet, "/apis/coordination.k8s.io/v1/namespaces/perch-system/leases/"+lease, nil, &found); code != http.StatusOK {
		s.t.Fatalf("lease %s: %d", lease, code)
	}
	return found.Metadata.Annotations
}

// buildPerch returns a folder with the program in it.
func buildPerch(*testing.T) string { return filepath.Dir(agenttest.Perch()) }

// withUser is the operator's kubeconfig with another way to prove who it is.
func (s *site) withUser(name string, user map[string]any) string {
	s.t.Helper()
	data, err := yaml.Marshal(map[string]any{"apiVersion": "v1", "kind": "Config", "current-context": "x",
		"clusters": []any{map[string]any{"name": "c", "cluster": map[string]any{"server": s.URL, "certificate-authority": s.At("ca.crt")}}},
		"users":    []any{map[string]any{"name": "u", "user": user}}, "contexts": []any{map[string]any{"name": "x", "context": map[string]any{"cluster": "c", "user": "u"}}}})
	if err != nil {
		s.t.Fatal(err)
	}
	path := s.At(name)
	if err := os.WriteFile(path, data, 0o644); err != nil { // as many of them are
		s.t.Fatal(err)
	}
	return path
}

// login is a program that says who olga is, as those of cloud providers do.
func (s *site) login() map[string]any {
	s.t.Helper()
	status := map[string]any{}
	for key, file := range map[string]string{"clientCertificateData": "olga.crt", "clientKeyData": "olga.key"} {
		data, err := os.ReadFile(s.At(file))
		if err != nil {
			s.t.Fatal(err)
		}
		status[key] = string(data)
	}
	said, err := json.Marshal(map[string]any{"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": status})
	if err != nil {
		s.t.Fatal(err)
	}
	script := "#!/bin/sh\ncat <<'END'\n" + string(said) + "\nEND\n"
	path := s.At("login")
	if err := os.WriteFile(path, []byte(script), 0o700); err != nil {
		s.t.Fatal(err)
	}
	return map[string]any{"exec": map[string]any{"apiVersion": "client.authentication.k8s.io/v1", "command": path, "interactiveMode": "Never"}}
}
