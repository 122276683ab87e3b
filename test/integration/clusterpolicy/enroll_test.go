//go:build e2e

package clusterpolicy

import (
	"bytes"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/enroll"
	"github.com/perch-gitops/perch/test/framework/apiserver"
)

const rbacPath = "/apis/rbac.authorization.k8s.io/v1/"

// auditAdminWrites records the writes of the user that runs `perch fleet enroll`, and all requests of a timer.
const auditAdminWrites = `apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- {level: Metadata, users: [alice], verbs: [create, update, patch, delete]}
- {level: Metadata, users: [timer]}
`

// enrollSite is a cluster with the Nodes a, b and c, and nothing of perch.
type enrollSite struct {
	*apiserver.Cluster
	perch string
	// adminKubeconfig belongs to a user who is bound to cluster-admin, like the one in kubeadm's admin.conf.
	adminKubeconfig string
}

func newEnrollSite(t *testing.T, flags ...string) *enrollSite {
	t.Helper()
	perch := agenttest.Perch()
	s := &enrollSite{Cluster: apiserver.Start(t, apiserver.Options{AuditPolicy: auditAdminWrites, Flags: flags}), perch: perch}
	s.adminKubeconfig = s.Kubeconfig(t, "alice", pkix.Name{CommonName: "alice", Organization: []string{"admins"}})
	apply(t, s.Cluster, object{"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding", "metadata": m{"name": "admins"},
		"roleRef": m{"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"}, "subjects": []any{m{"kind": "Group", "name": "admins"}}})
	for _, name := range []string{"a", "b", "c"} {
		node := with(nodeOf(name, true), m{"kubernetes.io/hostname": name, "node-role.kubernetes.io/control-plane": ""}, "metadata", "labels")
		if code := s.Do(t, http.MethodPost, nodes, node, nil); code != http.StatusCreated {
			t.Fatalf("create Node %s: status %d", name, code)
		}
	}
	alice := s.Client(t, "alice", "admins")
	eventually(t, "the administrator can read the default namespace", func() bool {
		return s.Ask(t, alice, http.MethodGet, "/api/v1/namespaces/default", "", nil).Code == http.StatusOK
	})
	return s
}

// run runs perch, checks its exit code, and checks that its output contains wantText. It returns the standard output.
func (s *enrollSite) run(t *testing.T, wantCode int, wantText string, args ...string) string {
	t.Helper()
	return testutil.Isolated(t, "", "HOME="+s.Dir).Query(s.perch, args...).Want(wantCode, wantText)
}

func (s *enrollSite) enroll(t *testing.T, wantCode int, wantText string, args ...string) string {
	t.Helper()
	return s.run(t, wantCode, wantText, append([]string{"fleet", "enroll", "--config", s.At("none.yaml"), "--kubeconfig", s.adminKubeconfig}, args...)...)
}

// agentConfig returns the configuration of an agent that claims to be node, with the credential of a kubelet.
func (s *enrollSite) agentConfig(t *testing.T, node, kubelet string) fleet.Config {
	return fleet.Config{Access: apiclient.Access{Kubeconfig: s.KubeletConf(t, kubelet), Kubelet: &apiclient.KubeletIdentity{}, Node: node, Namespace: "perch-system"}}
}

func (s *enrollSite) waitForAccess(t *testing.T, node string, want error) {
	t.Helper()
	agent := s.agentConfig(t, node, node)
	var err error
	defer func() { t.Logf("access of node %s: %v", node, err) }()
	eventually(t, fmt.Sprintf("the access check of node %s returns %v", node, want), func() bool {
		err = enroll.CheckAccess(t.Context(), agent.Access)
		return errors.Is(err, want)
	})
}

// listRBAC returns the names of perch's RBAC objects of one resource that start with prefix.
func (s *enrollSite) listRBAC(t *testing.T, resource, prefix string) []string {
	t.Helper()
	var list metav1.PartialObjectMetadataList
	if code := s.Do(t, http.MethodGet, rbacPath+resource, nil, &list); code != http.StatusOK {
		t.Fatalf("list %s: status %d", resource, code)
	}
	var names []string
	for _, item := range list.Items {
		if name, found := strings.CutPrefix(item.Name, prefix); found {
			names = append(names, name)
		}
	}
	return names
}

func (s *enrollSite) wantGrants(t *testing.T, want ...string) {
	t.Helper()
	for _, resource := range []string{"clusterroles", "clusterrolebindings"} {
		if got := s.listRBAC(t, resource, "perch-node-"); !slices.Equal(got, want) {
			t.Errorf("%s exist for the nodes %q, want %q", resource, got, want)
		}
	}
}

func (s *enrollSite) wantNoRBAC(t *testing.T) {
	t.Helper()
	for _, resource := range []string{"clusterroles", "clusterrolebindings", "roles", "rolebindings"} {
		if names := s.listRBAC(t, resource, "perch-"); len(names) > 0 {
			t.Errorf("%s %q exist, want none", resource, names)
		}
	}
}

// auditedWrite is an entry of the audit log.
type auditedWrite struct {
	RequestURI     string
	ResponseStatus struct{ Code int }
}

func (w auditedWrite) isStored() bool {
	return w.ResponseStatus.Code/100 == 2 && !strings.Contains(w.RequestURI, "dryRun=All") && !strings.Contains(w.RequestURI, "selfsubjectreviews")
}

func (s *enrollSite) listWrites(t *testing.T) []auditedWrite {
	t.Helper()
	var writes []auditedWrite
	for line := range bytes.Lines(s.AuditLog(t)) {
		var write auditedWrite
		if err := json.Unmarshal(line, &write); err != nil {
			t.Fatal(err)
		}
		writes = append(writes, write)
	}
	return writes
}

// wantNoWrites fails the test if the administrator changes the cluster during action.
func (s *enrollSite) wantNoWrites(t *testing.T, action func()) {
	t.Helper()
	before := len(s.listWrites(t))
	action()
	for _, write := range s.listWrites(t)[before:] {
		if write.isStored() {
			t.Errorf("unexpected write to %s", write.RequestURI)
		}
	}
}

// applyStream applies a YAML stream as another tool, such as Flux, would.
func (s *enrollSite) applyStream(t *testing.T, stream string) {
	t.Helper()
	for document := range strings.SplitSeq(stream, "---\n") {
		var o object
		if err := yaml.Unmarshal([]byte(document), &o); err != nil {
			t.Fatal(err)
		}
		if o != nil {
			apply(t, s.Cluster, o)
		}
	}
}

// impersonator adds impersonation headers to requests.
type impersonator struct {
	next   http.RoundTripper
	user   string
	groups []string
}

func (i impersonator) RoundTrip(request *http.Request) (*http.Response, error) {
	request = request.Clone(request.Context())
	request.Header.Set("Impersonate-User", i.user)
	request.Header["Impersonate-Group"] = i.groups
	return i.next.RoundTrip(request)
}

// The subtests share one API server, and each continues from the previous one.
func TestEnroll_ManagesGrants(t *testing.T) {
	s := newEnrollSite(t)

	t.Run("a dry run changes nothing", func(t *testing.T) {
		s.wantNoWrites(t, func() { s.enroll(t, 0, "ClusterRoleBinding perch-node-a created (dry run)", "a", "--dry-run") })
		s.waitForAccess(t, "a", apiclient.ErrNotEnrolled)
	})

	t.Run("invalid input changes nothing", func(t *testing.T) {
		s.wantNoWrites(t, func() {
			s.enroll(t, 2, "specify node names")
			s.enroll(t, 2, "invalid node name", "CP-1")
			s.enroll(t, 2, "--selector must not be empty", "--selector=")
			s.enroll(t, 2, "must not be blank", "--selector= ")
			s.enroll(t, 2, "invalid selector", "--selector=a in")
			s.enroll(t, 2, "belongs to Kubernetes", "a", "--namespace=kube-system")
			s.enroll(t, 2, "--export cannot be combined with --prune", "--export", "--prune")
			s.enroll(t, 4, "no Node matches", "--selector=no=match")
		})
		s.enroll(t, 1, "cluster administrator", "a", "--kubeconfig", s.KubeletConf(t, "a"))
	})

	t.Run("RBAC is written only after each policy has denied a dry run", func(t *testing.T) {
		s.enroll(t, 0, "enrolled a, b\n", "a", "node/b")
		writes := s.listWrites(t)
		first := slices.IndexFunc(writes, func(w auditedWrite) bool { return w.isStored() && strings.HasPrefix(w.RequestURI, rbacPath) })
		for _, path := range []string{nodes, slots, events} {
			isDenial := func(w auditedWrite) bool {
				return strings.HasPrefix(w.RequestURI, path) && w.ResponseStatus.Code == http.StatusForbidden
			}
			if !slices.ContainsFunc(writes[:max(first, 0)], isDenial) {
				t.Errorf("no dry run on %s was denied before the first RBAC object: %+v", path, writes)
			}
		}
		s.waitForAccess(t, "a", nil)
		s.waitForAccess(t, "b", nil)
		s.waitForAccess(t, "c", apiclient.ErrNotEnrolled)
	})

	t.Run("an enrolled kubelet cannot act for another node", func(t *testing.T) {
		if err := enroll.CheckAccess(t.Context(), s.agentConfig(t, "b", "a").Access); !errors.Is(err, apiclient.ErrNotEnrolled) {
			t.Errorf("kubelet a as the agent of b: error = %v, want ErrNotEnrolled", err)
		}
		kubelet := s.Client(t, "system:node:a", "system:nodes")
		annotate := metadata(m{"annotations": m{"perch/outcome": "x"}})
		agentGroups := []string{"perch:nodes"}
		for _, test := range []struct {
			user   string
			groups []string
			attempt
		}{
			{"perch:node:a", agentGroups, attempt{name: "annotates its Node", method: patch, path: nodes + "/a", body: annotate}},
			{"perch:node:a", agentGroups, attempt{name: "annotates another Node", method: patch, path: nodes + "/b", body: annotate, says: "only change its own Node"}},
			{"perch:node:a", agentGroups, attempt{name: "takes a slot for another node", method: post, path: slots, body: lease("web-0", "b"), says: "for its own Node"}},
			{"perch:node:a", agentGroups, attempt{name: "reports an Event for another node", method: post, path: events, body: eventAbout("Node", "b"), says: "about its own Node"}},
			{"perch:node:a", nil, attempt{name: "omits the group that the policy matches", method: patch, path: nodes + "/b", body: annotate, says: "cannot patch"}},
			{"perch:node:a", []string{"perch:operators"}, attempt{name: "claims the operators' group", method: post, path: slots, body: lease("web-0", "b"), says: "cannot impersonate"}},
		} {
			client := &http.Client{Transport: impersonator{kubelet.Transport, test.user, test.groups}}
			if answer := test.make(t, s.Cluster, users{"": client}, true); !test.asItHasTo(answer) {
				t.Errorf("%s: %d %s, want %q", test.name, answer.Code, message(answer), test.says)
			}
		}
	})

	t.Run("a second run changes nothing", func(t *testing.T) {
		s.wantNoWrites(t, func() { s.enroll(t, 0, "already enrolled: a, b\n", "a", "b") })
	})

	t.Run("the policy is not moved to another namespace", func(t *testing.T) {
		s.wantNoWrites(t, func() { s.enroll(t, 4, "use --namespace perch-system", "c", "--namespace=other") })
	})

	t.Run("fleet commands on a node use its identity, and fall back to another server", func(t *testing.T) {
		kubeconfig := s.KubeletConf(t, "a")
		data, err := os.ReadFile(kubeconfig)
		if err != nil {
			t.Fatal(err)
		}
		config := fmt.Sprintf(agenttest.Header+"source: {url: /x}\nnode: {name: a}\nhealth: {mode: none}\nstate: {dir: %[1]q}\n"+
			"kubelet: {staticPodPath: %[1]q, kubeconfig: %[2]q}\nkubernetes: {identity: kubelet, servers: [%[3]q]}\n", s.Dir, kubeconfig, s.URL)
		// The server's certificate is not valid for this name.
		data = bytes.Replace(data, []byte("server:"), []byte("tls-server-name: unusable, server:"), 1)
		data = bytes.Replace(data, []byte("127.0.0.1"), []byte("localhost"), 1)
		if err := errors.Join(os.WriteFile(kubeconfig, data, 0o600), os.WriteFile(s.At("perch.yaml"), []byte(config), 0o600)); err != nil {
			t.Fatal(err)
		}
		s.run(t, 0, "node c is a control plane node", "fleet", "status", "--config", s.At("perch.yaml"), "-o", "json")
	})

	t.Run("a selector enrolls matching Nodes, and a name need not exist yet", func(t *testing.T) {
		s.enroll(t, 0, "Node future does not exist", "future", "--selector=kubernetes.io/hostname=c")
		s.wantGrants(t, "a", "b", "c", "future")
	})

	t.Run("pruning deletes only perch's grants of missing Nodes", func(t *testing.T) {
		if code := s.Do(t, http.MethodDelete, nodes+"/b", nil, nil); code != http.StatusOK {
			t.Fatalf("delete Node b: status %d", code)
		}
		s.wantNoWrites(t, func() { s.enroll(t, 0, "ClusterRole perch-node-b deleted (dry run)", "--prune", "--dry-run") })
		s.enroll(t, 0, "ClusterRole perch-node-b deleted\n", "--prune", "future")
		s.wantGrants(t, "a", "c", "future")
		s.waitForAccess(t, "b", apiclient.ErrNotEnrolled)

		apply(t, s.Cluster, object{"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": m{"name": "perch-node-unlabeled"}})
		s.enroll(t, 0, "ClusterRole perch-node-future deleted\n", "--prune")
		s.enroll(t, 0, "no grants to prune", "--prune")
		if got, want := s.listRBAC(t, "clusterroles", "perch-node-"), []string{"a", "c", "unlabeled"}; !slices.Equal(got, want) {
			t.Errorf("ClusterRoles = %q, want %q", got, want)
		}
	})

	t.Run("a deleted policy is detected and restored", func(t *testing.T) {
		binding := find(t, read(t), "ValidatingAdmissionPolicyBinding", "perch-nodes-node", "")
		if code := s.Do(t, http.MethodDelete, binding.path(), nil, nil); code != http.StatusOK {
			t.Fatalf("delete %s: status %d", binding, code)
		}
		s.waitForAccess(t, "a", enroll.ErrPolicyNotInForce)
		s.enroll(t, 0, "ValidatingAdmissionPolicyBinding perch-nodes-node created", "a")
		s.waitForAccess(t, "a", nil)
	})
}

// The policy objects exist on this API server, but never take effect.
func TestEnroll_GrantsNothingWithoutEnforcement(t *testing.T) {
	s := newEnrollSite(t, "--disable-admission-plugins=ValidatingAdmissionPolicy")
	s.enroll(t, 4, "did not deny a dry run; nothing was granted", "a", "--timeout=2s")
	s.wantNoRBAC(t)
	if stream := s.enroll(t, 4, "did not deny a dry run; no grant was printed", "--export", "a"); stream != "" {
		t.Errorf("printed %q, want nothing", stream)
	}
}

func TestEnroll_CooperatesWithAnotherTool(t *testing.T) {
	s := newEnrollSite(t)
	shared := s.enroll(t, 0, "kind: ValidatingAdmissionPolicy\n", "--export", "--namespace=perch-system")

	t.Run("no grant is printed while the policy is absent", func(t *testing.T) {
		stream := s.enroll(t, 4, "does not exist; no grant was printed", "--export", "a")
		if stream != "" || strings.Contains(shared, "impersonate") {
			t.Errorf("a grant was printed:\n%s\n%s", stream, shared)
		}
	})

	t.Run("the exported objects enroll a node", func(t *testing.T) {
		s.applyStream(t, shared)
		inForce(t, s.Cluster)
		var grants string
		s.wantNoWrites(t, func() { grants = s.enroll(t, 0, "impersonate", "--export", "a") })
		s.applyStream(t, grants)
		s.wantGrants(t, "a")
		s.waitForAccess(t, "a", nil)
		s.wantNoWrites(t, func() { s.enroll(t, 0, "already enrolled: a\n", "a") })
	})

	t.Run("an edited object is kept", func(t *testing.T) {
		role := find(t, read(t), "ClusterRole", "perch-operators", "").clone(t)
		role["rules"] = []any{m{"apiGroups": []any{""}, "resources": []any{"nodes"}, "verbs": []any{"get", "list", "watch"}}}
		apply(t, s.Cluster, role)
		s.enroll(t, 0, "ClusterRole perch-operators kept", "b")
		if body := s.Ask(t, s.Admin, http.MethodGet, role.path(), "", nil).Body; !bytes.Contains(body, []byte(`"watch"`)) {
			t.Errorf("the edit was lost: %s", body)
		}
	})

	t.Run("a policy that only warns prevents new grants", func(t *testing.T) {
		binding := find(t, read(t), "ValidatingAdmissionPolicyBinding", "perch-nodes-takeover", "").clone(t)
		apply(t, s.Cluster, with(binding, []any{"Warn"}, "spec", "validationActions"))
		s.enroll(t, 4, "do not include Deny; nothing was granted", "c", "--timeout=1s")
		s.wantGrants(t, "a", "b")
	})
}
