//go:build e2efleet

package multinode

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/clients"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

// settings selects how a cluster's control plane and load balancer are configured.
type settings int

const (
	// kubeadmSettings are kubeadm's flags and haproxy's default timings.
	kubeadmSettings settings = iota
	// gracefulSettings are the components that perch init writes, and the example's haproxy.
	gracefulSettings
	// localEtcdSettings are like gracefulSettings, but each API server uses only the etcd member on its node.
	localEtcdSettings
	// balancedSettings are like gracefulSettings, but the controller manager and the scheduler use the load balancer.
	balancedSettings
)

var haproxyTimingPattern = regexp.MustCompile(`(?m)^\s*(default-server|option redispatch|retries|timeout check)\b.*\n`)

// newImportedWorld starts a cluster behind haproxy from a repository that perch init has generated. It starts no agents.
func newImportedWorld(ctx context.Context, t *testing.T, s settings) *world {
	t.Helper()
	return newImportedWorldWith(ctx, t, s, cluster.Options{})
}

// newImportedWorldWith is like newImportedWorld, for a cluster with further options.
func newImportedWorldWith(ctx context.Context, t *testing.T, s settings, options cluster.Options) *world {
	t.Helper()
	example, err := os.ReadFile("../../../examples/configmaps/load-balancer/haproxy.cfg")
	if err != nil {
		t.Fatal(err)
	}
	options.Kubeadm = true
	options.HAProxy = string(example)
	if s == kubeadmSettings {
		options.HAProxy = haproxyTimingPattern.ReplaceAllString(options.HAProxy, "")
	}
	w := &world{t: t, Cluster: cluster.Start(t, options)}
	w.git = &cluster.Repository{Repo: gittest.New(t)}
	w.git.URL, _ = w.git.Serve(w.Switch.IP)
	w.importManifests(ctx)
	if s != kubeadmSettings {
		w.bootstrapEtcd(ctx)
		w.enableComponents(s)
	}
	w.commit = w.git.CommitAll("Adopt the control plane")
	for _, m := range w.Nodes {
		manifests := w.render(m)
		if s != kubeadmSettings {
			delete(manifests, "etcd.yaml")
		}
		for file, content := range manifests {
			if err := m.WriteManifest(file, []byte(content)); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := w.AwaitWell(ctx); err != nil {
		t.Fatal(err)
	}
	if err := w.MarkControlPlanes(ctx); err != nil {
		t.Fatal(err)
	}
	if s != kubeadmSettings {
		for _, m := range w.Nodes {
			w.replaceMember(ctx, m, []byte(w.render(m)["etcd.yaml"]))
		}
	}
	if err := w.Nodes[0].GrantKubeletClient(ctx); err != nil {
		t.Fatal(err)
	}
	return w
}

// bootstrapEtcd creates the etcd cluster from the work tree. With the graceful component, no member could do that.
func (w *world) bootstrapEtcd(ctx context.Context) {
	w.t.Helper()
	for _, m := range w.Nodes {
		if err := m.WriteManifest("etcd.yaml", []byte(w.render(m)["etcd.yaml"])); err != nil {
			w.t.Fatal(err)
		}
	}
	for _, m := range w.Nodes {
		w.await(3*time.Minute, "the member of "+m.Name+" is healthy", func() bool { return m.EtcdHealthy(ctx) == nil })
	}
}

// replaceMember gives a running etcd member another manifest, and waits until the new Pod is healthy. A kubelet
// stops no Pod before it has reached an API server (deletePod in pkg/kubelet/kubelet.go).
func (w *world) replaceMember(ctx context.Context, m *cluster.Member, manifest []byte) {
	w.t.Helper()
	before := findEtcdPodUID(ctx, m)
	if before == "" {
		w.t.Fatalf("the member of %s does not run", m.Name)
	}
	if err := m.WriteManifest("etcd.yaml", manifest); err != nil {
		w.t.Fatal(err)
	}
	w.await(4*time.Minute, "the member of "+m.Name+" is replaced", func() bool {
		uid := findEtcdPodUID(ctx, m)
		return uid != "" && uid != before && m.EtcdHealthy(ctx) == nil
	})
	if err := w.AwaitWell(ctx); err != nil {
		w.t.Fatal(err)
	}
}

// findEtcdPodUID returns the UID of the Pod in which a member runs, or "" if there is none.
func findEtcdPodUID(ctx context.Context, m *cluster.Member) string {
	containers, _ := m.Containers(ctx) // The caller tries again or fails.
	for _, c := range containers {
		if c.State == criv1.ContainerState_CONTAINER_RUNNING && c.Labels["io.kubernetes.pod.name"] == "etcd-"+m.Name {
			return c.Labels["io.kubernetes.pod.uid"]
		}
	}
	return ""
}

// importManifests runs perch init on kubeadm's manifests of all nodes.
func (w *world) importManifests(ctx context.Context) {
	w.t.Helper()
	args := []string{"init", w.git.Dir}
	for _, m := range w.Nodes {
		manifests, err := m.Manifests(ctx)
		if err != nil {
			w.t.Fatal(err)
		}
		dir := filepath.Join(w.t.TempDir(), m.Name)
		if err := os.Mkdir(dir, 0o700); err != nil {
			w.t.Fatal(err)
		}
		for file, content := range manifests {
			if err := os.WriteFile(filepath.Join(dir, file), content, 0o600); err != nil {
				w.t.Fatal(err)
			}
		}
		args = append(args, "--from", m.Name+"="+dir)
	}
	testutil.In(w.t, "").WithContext(ctx).Run(perch, args...).Want(0)
}

// enableComponents adds the line to the base that the components' headers suggest.
func (w *world) enableComponents(s settings) {
	const components = "../components/graceful, ../components/release-lease"
	w.git.Repo.Edit("base/kustomization.yaml", "\nresources:", "\ncomponents: ["+components+"]\nresources:")
	if s == localEtcdSettings {
		allMembers := fmt.Sprintf("https://%s:2379,https://%s:2379,https://%s:2379", w.Nodes[0].IP, w.Nodes[1].IP, w.Nodes[2].IP)
		w.git.Repo.Edit("components/graceful/kustomization.yaml", allMembers, "https://127.0.0.1:2379")
	}
	if s == balancedSettings {
		for _, component := range clients.LeaderElected {
			command := "    - " + component + "\n"
			w.git.Repo.Edit("base/"+component+".yaml", command, command+"    - --master=https://"+w.Switch.IP+":6443\n")
		}
	}
}

// render returns the manifests of a node in the work tree, by file name.
func (w *world) render(m *cluster.Member) map[string]string {
	w.t.Helper()
	var rendered struct {
		Manifests []struct {
			File    string
			Content json.RawMessage
		}
	}
	testutil.In(w.t, "").Query(perch, "render", w.git.Dir, "--node", m.Name, "-o", "json").Decode(&rendered).Want(0)
	manifests := map[string]string{}
	for _, manifest := range rendered.Manifests {
		manifests[manifest.File] = string(manifest.Content)
	}
	return manifests
}

// adoptWithSlots starts agents that use rollout slots, and waits until they run the current commit.
func (w *world) adoptWithSlots(ctx context.Context, moreConfig string) {
	w.t.Helper()
	w.apply(ctx, "../../../examples/cluster")
	for _, m := range w.Nodes {
		w.startAgent(ctx, m, cluster.Balanced, moreConfig)
	}
	w.awaitAll(w.commit, 5*time.Minute)
}

// upgradeImages changes the images of etcd and of all Kubernetes components in the work tree.
func (w *world) upgradeImages() {
	w.t.Helper()
	w.git.Repo.Edit("base/etcd.yaml", node.Etcd36, node.Etcd37)
	for _, component := range cluster.Components[1:] {
		w.git.Repo.Edit("base/"+component+".yaml", node.FormerKubernetes, node.KubernetesVersion)
	}
}
