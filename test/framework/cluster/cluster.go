// Package cluster starts three real control-plane nodes and takes them down without a trace.
//
// Each is a node of package node in a network namespace of its own, with its own containerd, kubelet, etcd member, API server,
// controller manager and scheduler, all on the usual ports. They are wired to one switch, which this process is wired to as well: on
// its address listens a load balancer before the API servers, and may listen a Git server. Observers ask from there, the whole time.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/node"
)

// Options say what kind of cluster is wanted.
type Options struct {
	// EtcdImage is what Manifests run: node.Etcd36, which is the default, or node.Etcd37.
	EtcdImage string
	// Kubernetes is the tag of the control plane's images in Manifests: node.FormerKubernetes, which is the default, or
	// node.KubernetesVersion. They are the same programs.
	Kubernetes string
	// Kubelet is the minor version of the kubelets: node.NewestKubelet, which is the default, or node.OldKubelet.
	Kubelet string
	// Grace is after what silence of its kubelet a node is not ready any more. The default is 20 s; a kubelet speaks every 2 s.
	Grace time.Duration
	// Images are imported on each node besides those every node has.
	Images []node.Image
	// Kubeadm gives each node its own /etc, with kubeadm's files in /etc/kubernetes.
	Kubeadm bool
	// KubeadmProbes keeps kubeadm's timings of the probes in Manifests. Otherwise, Pods are probed every second.
	KubeadmProbes bool
	// EditManifest, if not nil, edits each of a node's Manifests.
	EditManifest func(m *Member, file, manifest string) string
	// HAProxy, if not empty, is the configuration of an haproxy that replaces Balancer; see startHAProxy.
	HAProxy string
	// InUse makes a virtual address the endpoint, and gives the nodes a Pod network. Manifests then include the example's
	// keepalived and haproxy, which replace Balancer. StartWorkloads adds the rest of a cluster that is in use.
	InUse bool
	// HasPodNetwork gives each node a network for its own Pods, even without InUse.
	HasPodNetwork bool
}

// Cluster is three nodes, wired together. Their manifest folders are empty until Boot, or until an agent fills them.
type Cluster struct {
	Nodes      [3]*Member
	URL        string // of the balancer
	Kubeconfig string // of a member of system:masters, through the balancer
	Balancer   *Balancer
	Switch     *node.Switch

	t       testing.TB
	options Options
	admin   *admin
	logs    string // folder for what agents say
	began   time.Time
	cancel  context.CancelFunc // of what goes on beside the test
	group   sync.WaitGroup
}

// Names are those of the nodes.
var Names = [3]string{"cp-1", "cp-2", "cp-3"}

// Start runs a cluster for the time of a test.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	o.setDefaults()
	c := &Cluster{t: t, options: o, logs: t.TempDir(), began: time.Now()}
	beside, cancel := context.WithCancel(context.Background())
	c.cancel = cancel
	t.Cleanup(func() {
		if err := c.stop(); err != nil {
			t.Errorf("stop the cluster: %v", err)
		}
	})
	if err := c.start(t.Context()); err != nil {
		t.Fatalf("start a cluster: %v", err)
	}
	for _, m := range c.Nodes {
		c.group.Go(func() { m.serveRestarts(beside) })
	}
	c.Say("three kubelets run")
	return c
}

// Say prints a line with the time since the cluster was begun.
func (c *Cluster) Say(format string, args ...any) {
	fmt.Printf("%+7.1fs  %s\n", time.Since(c.began).Seconds(), fmt.Sprintf(format, args...))
}

func (o *Options) setDefaults() {
	if o.EtcdImage == "" {
		o.EtcdImage = node.Etcd36
	}
	if o.Kubernetes == "" {
		o.Kubernetes = node.FormerKubernetes
	}
	if o.Grace == 0 {
		o.Grace = 20 * time.Second
	}
}

func (c *Cluster) start(ctx context.Context) (err error) {
	if c.Switch, err = node.NewSwitch(ctx); err != nil {
		return err
	}
	var backends, etcds []string
	for i, name := range Names {
		backends = append(backends, c.address(i)+":6443")
		etcds = append(etcds, fmt.Sprintf("%s=https://%s:2380", name, c.address(i)))
	}
	endpoint := c.Switch.IP + ":6443"
	switch {
	case c.options.InUse:
		endpoint = c.VirtualAddress() + ":" + loadBalancerPort
	case c.options.HAProxy != "":
		err = c.startHAProxy(ctx, c.options.HAProxy)
	default:
		c.Balancer, err = startBalancer(endpoint, backends)
	}
	if err != nil {
		return err
	}
	c.URL = "https://" + endpoint
	membership := node.Membership{Switch: c.Switch, Endpoint: endpoint, EtcdMembers: strings.Join(etcds, ","), Grace: c.options.Grace}
	membership.Authorities = c.t.TempDir()
	if err := node.MakeAuthorities(ctx, membership.Authorities); err != nil {
		return err
	}
	var failed [3]error
	var group sync.WaitGroup
	for i := range c.Nodes {
		group.Go(func() { failed[i] = c.join(ctx, i, membership) })
	}
	group.Wait()
	if err := errors.Join(failed[:]...); err != nil {
		return err
	}
	if c.options.InUse {
		if err := c.routePodSubnets(ctx); err != nil {
			return err
		}
	}
	c.Kubeconfig = c.Nodes[0].Kubeconfig // kubeadm has it speak to the endpoint
	c.admin, err = newAdmin(c.URL, c.Kubeconfig)
	return err
}

func (c *Cluster) address(i int) string { return c.Switch.Address(11 + i) }

func (c *Cluster) join(ctx context.Context, i int, m node.Membership) error {
	m.IP = c.address(i)
	if c.options.InUse || c.options.HasPodNetwork {
		m.PodSubnet = podSubnet(i)
	}
	n, err := node.New(ctx, node.Options{Name: Names[i], Member: &m, Kubelet: c.options.Kubelet, Images: c.options.Images, Kubeadm: c.options.Kubeadm})
	if err != nil {
		return fmt.Errorf("node %s: %w", Names[i], err)
	}
	c.Nodes[i] = &Member{Node: n, cluster: c}
	return nil
}

// stop takes all down, the nodes at the same time.
func (c *Cluster) stop() error {
	c.cancel()
	c.group.Wait()
	if c.Balancer != nil {
		c.Balancer.stop()
	}
	var failed [3]error
	var group sync.WaitGroup
	for i, m := range c.Nodes {
		if m != nil {
			group.Go(func() { failed[i] = m.stop() })
		}
	}
	group.Wait()
	err := errors.Join(failed[:]...)
	if c.Switch != nil {
		err = errors.Join(err, c.Switch.Stop())
	}
	return err
}

// logFile is in a folder that lasts as long as the test, or in the one that PERCH_TEST_LOGS names.
func (c *Cluster) logFile(name string) string {
	if folder := os.Getenv("PERCH_TEST_LOGS"); folder != "" {
		return filepath.Join(folder, name)
	}
	return filepath.Join(c.logs, name)
}
