//go:build scale

package scale

import (
	"bytes"
	"context"
	"crypto/x509/pkix"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/test/framework/apiserver"
)

// site is a cluster and the agents of all its nodes.
type site struct {
	*apiserver.Cluster
	groups []nodeselect.Group
	nodes  []*node
	push   *push
	start  time.Time
	meter  *meter
}

// newSite has one group a tenth of the nodes, each with its Node and credential, and no agent running.
func newSite(t *testing.T, nodes, groups int, soak time.Duration) *site {
	t.Helper()
	s := &site{push: newPush(), start: time.Now()}
	s.Cluster = apiserver.Start(t, apiserver.Options{AuditPolicy: AuditPolicy, Flags: []string{"--audit-log-maxsize=100000"}})
	s.meter = newMeter(s.Cluster)
	t.Cleanup(s.meter.stop)
	s.applyExample(t)
	for i := range groups {
		s.groups = append(s.groups, nodeselect.Group{Name: fmt.Sprintf("ring-%d", i), MaxUnavailable: new(intstr.FromString(fmt.Sprint(*percent, "%"))), Soak: metav1.Duration{Duration: soak}})
	}
	log := logrus.New()
	log.SetOutput(&quiet{t: t})
	log.SetLevel(logrus.InfoLevel)
	for i := range nodes {
		at := i * groups / nodes
		name := fmt.Sprintf("node-%d", i)
		dir := filepath.Join(s.Dir, "state", name)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		s.nodes = append(s.nodes, &node{name: name, dir: dir, push: s.push, log: log, number: i, place: nodeselect.Place{Group: s.groups[at], Index: at, Before: s.groups[:at:at]},
			kubeconfig: s.Kubeconfig(t, name, pkix.Name{CommonName: "perch:node:" + name, Organization: []string{"perch:nodes"}})})
	}
	var making sync.WaitGroup
	each := make(chan *node)
	for range 8 {
		making.Go(func() {
			for n := range each {
				if code := s.Do(t, http.MethodPost, "/api/v1/nodes", s.object(n), nil); code != http.StatusCreated {
					t.Errorf("create node %s: %d", n.name, code)
				}
			}
		})
	}
	for _, n := range s.nodes {
		each <- n
	}
	close(each)
	making.Wait()
	return s
}

// quiet keeps what thousand agents say of each slot to itself, but not what goes wrong.
type quiet struct{ t *testing.T }

func (q *quiet) Write(p []byte) (int, error) {
	if !bytes.Contains(p, []byte("level=info")) {
		fmt.Fprintf(os.Stderr, "%s", p)
	}
	return len(p), nil
}

// applyExample makes what examples/cluster ships.
func (s *site) applyExample(t *testing.T) {
	t.Helper()
	for _, name := range []string{"namespace.yaml", "nodes.yaml", "policy.yaml"} {
		data, err := os.ReadFile(filepath.Join("..", "..", "..", "examples", "cluster", name))
		if err != nil {
			t.Fatal(err)
		}
		for _, document := range bytes.Split(data, []byte("\n---\n")) {
			var object struct {
				metav1.TypeMeta
				Metadata metav1.ObjectMeta `json:"metadata"`
			}
			if err := yaml.Unmarshal(document, &object); err != nil {
				t.Fatal(err)
			}
			path := map[string]string{"Namespace": "/api/v1/namespaces", "ClusterRole": rbac + "/clusterroles", "ClusterRoleBinding": rbac + "/clusterrolebindings",
				"Role": rbac + "/namespaces/" + object.Metadata.Namespace + "/roles", "RoleBinding": rbac + "/namespaces/" + object.Metadata.Namespace + "/rolebindings",
				"ValidatingAdmissionPolicy": admission + "/validatingadmissionpolicies", "ValidatingAdmissionPolicyBinding": admission + "/validatingadmissionpolicybindings"}[object.Kind]
			if answer := s.Ask(t, s.Admin, http.MethodPost, path, "application/yaml", document); answer.Code != http.StatusCreated {
				t.Fatalf("make %s %s of %s: %d %s", object.Kind, object.Metadata.Name, name, answer.Code, answer.Body)
			}
		}
	}
}

const (
	rbac      = "/apis/rbac.authorization.k8s.io/v1"
	admission = "/apis/admissionregistration.k8s.io/v1"
)

// object is a Node as a kubelet registers it, with what takes most of one: the images that it has.
func (s *site) object(n *node) *corev1.Node {
	o := &corev1.Node{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Node"}, ObjectMeta: metav1.ObjectMeta{Name: n.name, Labels: map[string]string{
		"beta.kubernetes.io/arch": "amd64", "beta.kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64", "kubernetes.io/os": "linux", "kubernetes.io/hostname": n.name,
		"node-role.kubernetes.io/control-plane": "", "node.kubernetes.io/exclude-from-external-load-balancers": ""}, Annotations: map[string]string{"node.alpha.kubernetes.io/ttl": "300",
		"volumes.kubernetes.io/controller-managed-attach-detach": "true"}}}
	o.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: fmt.Sprintf("10.%d.%d.7", n.number/250, n.number%250)}, {Type: corev1.NodeHostName, Address: n.name}}
	o.Status.Capacity = corev1.ResourceList{"cpu": resource.MustParse("16"), "memory": resource.MustParse("65536Mi"), "pods": resource.MustParse("110"), "ephemeral-storage": resource.MustParse("100Gi")}
	o.Status.Allocatable = o.Status.Capacity
	for _, kind := range []corev1.NodeConditionType{corev1.NodeMemoryPressure, corev1.NodeDiskPressure, corev1.NodePIDPressure} {
		o.Status.Conditions = append(o.Status.Conditions, corev1.NodeCondition{Type: kind, Status: corev1.ConditionFalse, Reason: "KubeletHasSufficient", Message: "kubelet has sufficient of it", LastHeartbeatTime: metav1.Now(), LastTransitionTime: metav1.Now()})
	}
	o.Status.Conditions = append(o.Status.Conditions, corev1.NodeCondition{Type: corev1.NodeReady, Status: corev1.ConditionTrue, Reason: "KubeletReady", Message: "kubelet is posting ready status", LastHeartbeatTime: metav1.Now(), LastTransitionTime: metav1.Now()})
	o.Status.NodeInfo = corev1.NodeSystemInfo{MachineID: fmt.Sprintf("%032x", n.number), SystemUUID: fmt.Sprintf("%032x", n.number), BootID: fmt.Sprintf("%032x", n.number), KernelVersion: "6.1.0", OSImage: "Debian GNU/Linux 12 (bookworm)",
		ContainerRuntimeVersion: "containerd://2.4.2", KubeletVersion: "v1.37.2", OperatingSystem: "linux", Architecture: "amd64"}
	for i := range 45 {
		o.Status.Images = append(o.Status.Images, corev1.ContainerImage{Names: []string{fmt.Sprintf("registry.example/some-team/some-image-%d@sha256:%064x", i, i), fmt.Sprintf("registry.example/some-team/some-image-%d:v1.2.3", i)}, SizeBytes: 123456789})
	}
	return o
}

// setReady does what the node lifecycle controller, or a kubelet that is back, does.
func (s *site) setReady(t *testing.T, name string, status corev1.ConditionStatus) {
	t.Helper()
	s.patch(t, "/api/v1/nodes/"+name+"/status", map[string]any{"status": map[string]any{"conditions": []any{map[string]any{"type": "Ready", "status": status}}}})
}

// patch is tried until there is an API server.
func (s *site) patch(t *testing.T, path string, body any) {
	t.Helper()
	s.persist(t, http.MethodPatch, path, body)
}

func (s *site) persist(t *testing.T, method, path string, body any) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); ; time.Sleep(500 * time.Millisecond) {
		code, err := s.try(method, path, body)
		if err == nil && code == http.StatusOK {
			return
		}
		if time.Now().After(end) {
			t.Errorf("%s %s: %d %v", method, path, code, err)
			return
		}
	}
}

// deathless runs agents until the test ends.
func (s *site) startAll(t *testing.T) {
	t.Helper()
	t.Cleanup(func() {
		for _, n := range s.nodes {
			n.kill()
		}
	})
	for _, n := range s.nodes {
		n.begin(context.Background())
	}
}
