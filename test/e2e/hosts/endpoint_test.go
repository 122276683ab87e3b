//go:build e2efleet

package hosts

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

const (
	nodesPage       = "docs/nodes.md"
	endpointHeading = "Add an endpoint"
	endpointRecipe  = nodesPage + "#add-an-endpoint"
)

// plainRig is a cluster from a plain kubeadm init, with a worker and two machines that have not joined.
type plainRig struct {
	*rig
	first, worker *node.Host
	// withKubectl starts a script that finds kubectl.
	withKubectl string
}

func TestEndpoint_LetsAPlainClusterGrow(t *testing.T) {
	r := newPlainRig(t)
	additions := strings.Split(r.readBlock(nodesPage, "Add a node", 0), "&&\n")
	preflight := r.preparePreflight(r.ControlPlanes[1])
	firstProcesses := r.listProcesses(r.first)
	stopClient := r.startOldClient()
	defer stopClient()
	var printed [2]string

	r.step("kubeadm refuses a join, and perch says so first", func() {
		r.on(r.ControlPlanes[1], "! "+preflight, "doesn't have a stable controlPlaneEndpoint")
		// Without $KUBECONFIG, a node reads the setting with its kubelet's credential.
		r.on(r.first, strings.TrimSpace(additions[0])+" --dry-run "+r.git.Dir, "has no controlPlaneEndpoint")
		printed[0] = r.inClone(additions[0], 0)
		if opening, _, _ := strings.Cut(printed[0], "\n\n"); !hasText(opening, "has no controlPlaneEndpoint") ||
			!hasText(opening, endpointRecipe) {
			r.t.Errorf("the output starts with %q, want the missing endpoint and its recipe", opening)
		}
	})
	r.step("the recipe adds an endpoint", func() {
		printed[1] = r.inClone(additions[1], 0)
		r.addEndpoint()
		r.on(r.ControlPlanes[1], preflight)
		// The laptop still uses the old address, so only the cluster's configuration has changed for this command.
		if output := r.inClone("perch node add cp-4 --dry-run --ip "+r.Switch.Address(14), 0); hasText(output, endpointRecipe) {
			r.t.Error("perch still asks for an endpoint")
		}
		r.inClone("sed -i 's|server: .*|server: https://"+r.VirtualAddress()+":8443|' $KUBECONFIG", 0)
	})
	r.step("two nodes join", func() {
		for i, h := range r.ControlPlanes[1:] {
			r.followSteps(printed[i], h)
			r.awaitCommit(h)
		}
		r.on(r.ControlPlanes[2], "perch check", "3 members healthy")
	})
	stopClient()
	if after := r.listProcesses(r.first); !slices.Equal(firstProcesses, after) {
		t.Errorf("etcd or the API server of the first node has restarted: %q have become %q", firstProcesses, after)
	}
	r.step("the first node is healthy", func() {
		r.awaitOutput(r.first, "perch status", "State: Confirmed")
		r.awaitFleet()
		r.on(r.first, "perch check", "PASS endpoint")
	})
	r.step("the cluster works without its first node", r.loseFirstNode)
}

func newPlainRig(t *testing.T) *plainRig {
	t.Helper()
	components, err := built.Components()
	if err != nil {
		t.Fatal(err)
	}
	installation := cluster.StartPlain(t.Context(), t, agenttest.Perch())
	r := &plainRig{
		rig:         importCluster(t, installation, installation.ControlPlanes[:1]),
		first:       installation.ControlPlanes[0],
		worker:      installation.Workers[0],
		withKubectl: "PATH=" + components + "/kubectl/bin:$PATH\n",
	}
	r.setUp(r.first, "", "set certificates.restart to true")
	return r
}

// readBlock returns commands of the manual with the addresses of this cluster, whose hosts have the same numbers.
func (r *plainRig) readBlock(page, heading string, index int) string {
	r.t.Helper()
	subnet := strings.TrimSuffix(r.VirtualAddress(), "10")
	return strings.ReplaceAll(manual.Blocks(r.t, page, heading, "sh")[index], "192.0.2.", subnet)
}

// preparePreflight returns the phase of a join that requires an endpoint, which followSteps skips. That requirement cannot be
// ignored like the checks of the machine. The host gets a placeholder for each image that it lacks, so that kubeadm pulls none.
func (r *plainRig) preparePreflight(h *node.Host) string {
	r.t.Helper()
	r.on(h, fmt.Sprintf(`for image in $(kubeadm config images list --kubernetes-version %s); do
  ctr -n k8s.io images ls -q | grep -xF $image || ctr -n k8s.io images tag %s $image
done`, node.FormerKubernetes, node.WorkloadImage))
	join := r.on(r.first, `kubeadm token create --print-join-command --certificate-key "$(kubeadm certs certificate-key)" 2> /dev/null`)
	return strings.Replace(strings.TrimSpace(join), "kubeadm join", "kubeadm join phase preflight", 1) + " --ignore-preflight-errors=all"
}

// startOldClient reads from etcd through the first node's own address, and allows no failure. Each request verifies the
// certificate on a new connection.
func (r *plainRig) startOldClient() (stop func()) {
	t := r.t
	config, err := clientcmd.BuildConfigFromFlags("", r.Kubeconfig)
	r.check(err)
	tlsConfig, err := rest.TLSConfigFor(config)
	r.check(err)
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: tlsConfig, DisableKeepAlives: true}}
	read := func() error {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, config.Host+"/api/v1/namespaces/default", nil)
		if err != nil {
			return err
		}
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return errors.New(response.Status)
		}
		return nil
	}
	r.check(read())
	return wait.Go(t.Context(), func(ctx context.Context) {
		requests := 0
		for ; wait.Sleep(ctx, 500*time.Millisecond); requests++ {
			if err := read(); err != nil {
				r.Say("a request to the old address has failed: %v", err)
				t.Errorf("read from %s: %v", config.Host, err)
			}
		}
		r.Say("the client has sent %d requests to %s", requests, config.Host)
	})
}

// addEndpoint follows the first four steps of the recipe.
func (r *plainRig) addEndpoint() {
	files, err := r.ReadLoadBalancerExample()
	r.check(err)
	for name, content := range files {
		r.git.Write("load-balancer/"+name, content)
	}
	r.git.Edit("base/kustomization.yaml", "resources:\n", "resources:\n- ../load-balancer\n")
	r.inClone("git add -A; perch validate . --since HEAD; git commit -qm 'Add a load balancer and two nodes'", 0)
	r.awaitFleet(r.ControlPlanes[1:]...)
	r.awaitOutput(r.worker, "curl -sk -m 5 https://"+r.VirtualAddress()+":8443/readyz", "ok")

	switchCluster := r.withKubectl + r.readBlock(nodesPage, endpointHeading, 0)
	describe := r.withKubectl + `export KUBECONFIG=/etc/kubernetes/admin.conf
kubectl get configmaps -A -o yaml | cat - $KUBECONFIG | grep -E '^ *(server|controlPlaneEndpoint):'`
	before := r.on(r.first, describe)
	if _, err := r.try(r.first, switchCluster); err == nil || r.on(r.first, describe) != before {
		r.t.Fatalf("while the certificate lacks the address, the commands must fail and change nothing; got %v", err)
	}

	addName := r.readBlock("docs/everyday-changes.md", "Add a name to the API server's certificate", 0)
	r.on(r.first, strings.Replace(addName, "DNS:api.example.com", "IP:"+r.VirtualAddress(), 1))

	// The API server may take a minute to load the certificate.
	r.awaitOutput(r.first, switchCluster, "kube-proxy restarted")
	switched := r.on(r.first, describe)
	r.Say("%s", switched)
	r.on(r.worker, r.readBlock(nodesPage, endpointHeading, 1))
	r.on(r.first, switchCluster)
	if repeated := r.on(r.first, describe); repeated != switched {
		r.t.Errorf("a repetition has changed\n%sto\n%s", switched, repeated)
	}
}

// loseFirstNode needs the other nodes' admin.conf, the controllers, the webhook, and the worker's kubelet and kube-proxy.
func (r *plainRig) loseFirstNode() {
	r.check(r.first.PowerOff(r.t.Context()))
	survivor := r.ControlPlanes[1]
	kubectl := r.withKubectl + "kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 10s "
	r.awaitOutput(survivor, kubectl+"get node "+r.first.Name, "NotReady")
	r.awaitOutput(survivor, kubectl+"scale deployment web --replicas 3", "scaled")
	r.awaitOutput(survivor, kubectl+"get deployment web", "3/3")
	r.on(survivor, kubectl+"expose deployment web --name later --cluster-ip 10.96.0.80 --port 80 --target-port 8080")
	for _, h := range []*node.Host{r.worker, survivor} {
		r.awaitOutput(h, "curl -s -m 5 -o /dev/null -w 'status %{http_code}' http://10.96.0.80/readyz", "status 200")
	}
	// The exit code describes the fleet.
	r.inClone("perch fleet status || true", 0, "node "+r.first.Name+" is not ready")
}
