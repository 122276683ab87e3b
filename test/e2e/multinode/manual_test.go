//go:build e2efleet

package multinode

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

// disaster is a world in which docs/disaster.md is followed.
type disaster struct {
	*world
	tools string // the page's commands by which etcdctl finds etcd
}

// do runs a block of the page on some nodes at the same time. Where it names the node that comes and goes, about is meant.
func (d *disaster) do(ctx context.Context, about *cluster.Member, block string, on ...*cluster.Member) {
	d.t.Helper()
	d.tools = strings.Join(regexp.MustCompile(`(?m)^ *export .*\n`).FindAllString(manual.Blocks(d.t, "docs/nodes.md", "Join without kubeadm", "sh")[0], -1), "")
	failed := make([]error, len(on))
	var all sync.WaitGroup
	for i, m := range on {
		all.Go(func() {
			if err := d.types(ctx, about, block, m); err != nil {
				failed[i] = fmt.Errorf("on %s: %w\n%s", m.Name, err, block)
			}
		})
	}
	all.Wait()
	if err := errors.Join(failed...); err != nil {
		d.t.Fatalf("%v\n%s", err, d.logs())
	}
}

// types runs a block on one node. Who starts services and deletes Nodes there is the test.
func (d *disaster) types(ctx context.Context, about *cluster.Member, block string, m *cluster.Member) error {
	if about != nil {
		block = strings.NewReplacer("cp-3", about.Name, "192.0.2.13", about.IP).Replace(block)
	}
	commands := ""
	for line := range strings.Lines(block) {
		words := strings.Fields(line)
		if len(words) == 0 || words[0] != "systemctl" && words[0] != "kubectl" {
			commands += line
			continue
		}
		if err := errors.Join(d.shell(ctx, commands, m), d.serves(ctx, m, words)); err != nil {
			return err
		}
		commands = ""
	}
	return d.shell(ctx, commands, m)
}

// serves does what systemd and kubectl do.
func (d *disaster) serves(ctx context.Context, m *cluster.Member, words []string) error {
	if words[1] == "restart" && words[2] == "kubelet" {
		return m.RestartKubelet(ctx)
	}
	switch words[1] {
	case "stop":
		return m.Agent().Stop()
	case "start", "enable":
		return m.Agent().Restart()
	case "delete":
		return d.deleteNode(ctx, words[3])
	}
	return fmt.Errorf("nobody does %q", words)
}

// deleteNode repeats its request, because the load balancer cuts the connections to an API server that is briefly unready
// after etcd has lost a member. Only a repeated request may find the Node gone.
func (d *disaster) deleteNode(ctx context.Context, name string) error {
	const maxAttempts = 30
	for attempt := 1; ; attempt++ {
		err := d.Do(ctx, http.MethodDelete, "/api/v1/nodes/"+name, nil, nil)
		isGone := cluster.IsNotFound(err)
		if isGone && attempt > 1 {
			return nil
		}
		if err == nil || isGone || attempt == maxAttempts || !wait.Sleep(ctx, time.Second) {
			return err
		}
	}
}

// shell runs commands on a node, whose folders and addresses are other ones than on the page.
func (d *disaster) shell(ctx context.Context, commands string, m *cluster.Member) error {
	if strings.TrimSpace(commands) == "" {
		return nil
	}
	components, err := built.Components()
	if err != nil {
		return err
	}
	perch := m.Agent().Command()
	own := fmt.Sprintf("PATH=%s/etcd-3.7:$PATH\nperch() { echo y | %s \"$@\" %s; }\n", components, perch[0], strings.Join(perch[1:], " "))
	said, err := m.Do(ctx, "bash", "-euc", own+strings.NewReplacer(
		"/etc/kubernetes/pki", m.PKI, "/etc/kubernetes/manifests", m.ManifestDir, "/var/lib/etcd", m.EtcdDataDir, "/root/", m.Dir+"/root/",
		"NAME=cp-1 ADDRESS=192.0.2.11", "NAME="+m.Name+" ADDRESS="+m.IP, "192.0.2.", m.IP[:strings.LastIndex(m.IP, ".")+1],
	).Replace(d.tools+commands))
	if err != nil {
		return err
	}
	d.Say("%s: %s", m.Name, said)
	return nil
}

// loses ends a node at once, and takes its disk. The machine that is installed in its place has a kubelet, images and certificates, and no more.
func (d *disaster) loses(ctx context.Context, m *cluster.Member) {
	d.t.Helper()
	m.Agent().Kill()
	if err := m.Down(ctx); err != nil {
		d.t.Fatal(err)
	}
	manifests, err := filepath.Glob(filepath.Join(m.ManifestDir, "*.yaml"))
	if err != nil {
		d.t.Fatal(err)
	}
	for _, path := range append(manifests, m.EtcdDataDir, m.Agent().State) {
		if err := os.RemoveAll(path); err != nil {
			d.t.Fatal(err)
		}
	}
	d.Say("%s has lost its disk", m.Name)
}

// adds has a node that was installed anew join these members, itself among them.
func (d *disaster) adds(ctx context.Context, m *cluster.Member, members ...*cluster.Member) {
	d.t.Helper()
	d.tellsEtcd(m, "existing", members...)
	if d.git.Git("status", "--porcelain") != "" { // else its overlay says so since it joined the last time
		d.commit = d.git.Push(m.Name + " joins the others")
	}
	blocks := manual.Blocks(d.t, "docs/nodes.md", "Join without kubeadm", "sh")
	d.do(ctx, m, blocks[0], d.Nodes[0])
	d.do(ctx, m, blocks[1], m)
	d.do(ctx, m, blocks[2], d.Nodes[0])
	d.await(5*time.Minute, m.Name+" runs what Git says", func() bool { return m.Runs(d.commit) })
	role := map[string]any{"metadata": map[string]any{"labels": map[string]string{"node-role.kubernetes.io/control-plane": ""}}} // kubeadm init phase mark-control-plane
	d.await(time.Minute, m.Name+" has its role again", func() bool { return d.Do(ctx, http.MethodPatch, "/api/v1/nodes/"+m.Name, role, nil) == nil })
	d.awaitWell(ctx, m)
}

// initialCluster are the flags by which an etcd without data knows whom it joins.
var initialCluster = regexp.MustCompile(`(?m)^( *- )--initial-cluster=.*\n( *- --initial-cluster-state=.*\n)?`)

// tellsEtcd has the overlay of a node say which members there are, in the page's way.
func (d *disaster) tellsEtcd(m *cluster.Member, state string, members ...*cluster.Member) {
	d.t.Helper()
	var urls []string
	for _, member := range members {
		urls = append(urls, fmt.Sprintf("%s=https://%s:2380", member.Name, member.IP))
	}
	name := filepath.Join(m.Name, "etcd.yaml")
	manifest, err := os.ReadFile(filepath.Join(d.git.Dir, name))
	if err != nil {
		d.t.Fatal(err)
	}
	flags := "${1}--initial-cluster=" + strings.Join(urls, ",") + "\n${1}--initial-cluster-state=" + state + "\n"
	d.git.Write(name, initialCluster.ReplaceAllString(string(manifest), flags))
}
