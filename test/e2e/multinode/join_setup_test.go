//go:build e2efleet

package multinode

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"
	"sigs.k8s.io/kustomize/kyaml/yaml/merge2"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

var (
	nodeCommandPattern    = regexp.MustCompile(`(?m)^ *(cp-\d)# (.*)$`)
	certificateKeyPattern = regexp.MustCompile(`(?m)^[0-9a-f]{64}$`)
	joinCommandPattern    = regexp.MustCompile(`(?m)^kubeadm join .*$`)
	joinFlagsPattern      = regexp.MustCompile(`kubeadm join … (.*)`)
)

// allowJoins gives the cluster what kubeadm init leaves behind for a join, and each node a kubeadm and a default route.
func (c *keyCluster) allowJoins(ctx context.Context) {
	c.t.Helper()
	for _, m := range c.Nodes {
		if c.bin[m] == "" {
			var err error
			if c.bin[m], err = m.InstallPerch(perch); err != nil {
				c.t.Fatal(err)
			}
		}
		c.runOnNode(ctx, m, "ln -s "+m.Kubeadm()+" "+c.bin[m]+"; ip route replace default dev eth0")
	}
	c.runOnNode(ctx, c.Nodes[0], "cd "+c.Nodes[0].Dir+`; grep -v certificatesDir kubeadm.yaml > init.yaml
for phase in 'upload-config kubeadm' 'upload-config kubelet' bootstrap-token; do kubeadm init phase $phase --config init.yaml; done`)
}

// reinstall replaces the disk of a node that is down by one on which only the packages are installed.
func (c *keyCluster) reinstall(ctx context.Context, m *cluster.Member) {
	c.t.Helper()
	if err := m.Mend(); err != nil {
		c.t.Fatal(err)
	}
	c.runOnNode(ctx, m, "rm -rf /etc/kubernetes/{pki,perch,*.conf,manifests/*} /etc/perch /var/lib/{etcd,perch} "+m.RootDir+`/pki
ip route replace default dev eth0; mkdir /etc/perch; perch config defaults > /etc/perch/perch.yaml; systemctl enable perch`)
	if err := m.StartContainerd(ctx); err != nil {
		c.t.Fatal(err)
	}
}

func (c *keyCluster) powerOff(ctx context.Context, m *cluster.Member) {
	c.t.Helper()
	if err := m.Down(ctx); err != nil {
		c.t.Fatal(err)
	}
}

// followJoinSteps runs each printed command on its node, and fills in what the earlier ones have printed.
func (c *keyCluster) followJoinSteps(ctx context.Context, printed string, joining *cluster.Member) {
	c.t.Helper()
	var outputs string
	for _, match := range nodeCommandPattern.FindAllStringSubmatch(printed, -1) {
		m, command := c.Nodes[match[1][len("cp-")]-'1'], match[2]
		c.commands++
		switch {
		case command == "scp -rp /etc/perch "+joining.Name+":/etc/": // The nodes have no SSH server.
			c.runOnLaptop(ctx, ".", fmt.Sprintf("cp -rp %s/etc/perch %s/etc/", m.Dir, joining.Dir))
		case strings.HasPrefix(command, "kubeadm join"):
			c.runOnNode(ctx, m, "systemctl show perch", "UnitFileState=disabled")
			c.runKubeadmJoin(ctx, m, joinCommandPattern.FindString(outputs)+" "+joinFlagsPattern.FindStringSubmatch(outputs)[1])
		default:
			outputs += c.runOnNode(ctx, m, strings.NewReplacer("KEY", certificateKeyPattern.FindString(outputs), "COMMIT", c.readHead()[:12]).Replace(command))
		}
	}
}

// runKubeadmJoin starts the kubelet when kubeadm asks systemd to. It skips the preflight phase, which would pull images.
func (c *keyCluster) runKubeadmJoin(ctx context.Context, m *cluster.Member, command string) {
	c.t.Helper()
	dir := filepath.Join(m.Dir, "stubs")
	defer wait.Go(ctx, func(waitCtx context.Context) {
		for os.Remove(filepath.Join(dir, "requested")) != nil {
			if !wait.Sleep(waitCtx, 100*time.Millisecond) {
				return
			}
		}
		if err := m.StartKubelet(ctx); err != nil {
			c.t.Error(err)
		}
	})()
	c.Say("%s", c.runOnNode(ctx, m, fmt.Sprintf(`mkdir -p %[1]s
printf '#!/bin/sh\ncase "$*" in *"start kubelet") touch %[1]s/requested ;; esac\n' > %[1]s/systemctl; chmod +x %[1]s/systemctl
PATH=%[1]s:$PATH %[2]s --cri-socket=%[3]s --skip-phases=preflight`, dir, command, m.CRIEndpoint)))
}

// configureAgent merges settings into the configuration that perch setup has written, and restarts the agent.
func (c *keyCluster) configureAgent(ctx context.Context, m *cluster.Member, settings string) {
	c.t.Helper()
	merged, err := merge2.MergeStrings(settings, c.runOnNode(ctx, m, "cat /etc/perch/perch.yaml"), false, kyaml.MergeOptions{})
	if err != nil {
		c.t.Fatal(err)
	}
	c.runOnNode(ctx, m, "cat > /etc/perch/perch.yaml <<'END'\n"+merged+"END\nperch config check; systemctl restart perch")
}
