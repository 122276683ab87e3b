package testbed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

const (
	// StateDir is a file system of its own on every machine, so that a fault can fill it.
	StateDir = "/var/lib/perch"
	// StateDirSize is the size of that file system.
	StateDirSize = "4g"

	// LoadBalancerConfig is the file in the clone that configures haproxy on the control-plane nodes.
	LoadBalancerConfig = "load-balancer/haproxy.cfg"
	// ProxyConfig is the same for the workers.
	ProxyConfig = "proxy/haproxy.cfg"

	// agentSettings shortens the waits between two changes, and lets a long fault outlast the health deadline.
	agentSettings = agenttest.Header + "source: {schedule: \"@every 20s\", insecureHTTP: true}\nhealth: {soak: 3s, deadline: 75s, rehearse: %t}\n"
)

// slowerChecks makes the load balancer leave the CPUs to the jobs.
var slowerChecks = strings.NewReplacer("inter 500ms", "inter 2s fastinter 500ms", "interval 2\n", "interval 10\n", "interval 1\n", "interval 2\n")

var ageRecipientPattern = regexp.MustCompile(`age1\w+`)

// adopt follows the README, and then moves the configuration of the load balancer to Git.
func (b *Testbed) adopt(ctx context.Context, perch, dir string) error {
	key := filepath.Join(dir, "age.txt")
	sops, sopsErr := built.Sops()
	kubectl, kubectlErr := built.Kubectl()
	if err := errors.Join(sopsErr, kubectlErr); err != nil {
		return err
	}
	b.cloneEnv = []string{
		"KUBECONFIG=" + b.Cluster.Kubeconfig, "KUBECACHEDIR=" + dir, "SOPS_AGE_KEY_FILE=" + key,
		testutil.Path(filepath.Dir(perch), filepath.Dir(sops), filepath.Dir(kubectl)),
	}
	if err := b.importManifests(ctx, dir, key); err != nil {
		return err
	}
	for _, m := range b.Machines {
		if err := b.setUp(ctx, m, key); err != nil {
			return err
		}
	}
	commit, err := b.moveLoadBalancerToGit(ctx)
	if err != nil {
		return err
	}
	return b.AwaitRollout(ctx, commit)
}

func (b *Testbed) importManifests(ctx context.Context, dir, key string) error {
	commands := "perch init ."
	for _, m := range b.Machines {
		if m.isWorker() {
			continue
		}
		archive := filepath.Join(dir, m.Name+".tar")
		if _, err := m.Run(ctx, "tar -C /etc/kubernetes/manifests -cf "+archive+" ."); err != nil {
			return err
		}
		commands += " --from " + archive
	}
	output, err := b.RunInClone(ctx, commands+"; age-keygen -o "+key+" 2>&1")
	if err != nil {
		return err
	}
	rules := "creation_rules:\n- {path_regex: encryption\\.sops\\.yaml$, encrypted_regex: ^secret$, age: [" + ageRecipientPattern.FindString(output) + "]}\n"
	if err := os.WriteFile(b.Path(".sops.yaml"), []byte(rules), 0o600); err != nil {
		return err
	}
	commands = ""
	if len(b.Cluster.Workers) > 0 {
		if err := os.CopyFS(b.Path("proxy"), os.DirFS(filepath.Join(testutil.FindRoot(), "examples/workers/proxy"))); err != nil {
			return err
		}
		commands = fmt.Sprintf(`sed -i 's/192.0.2./%s/' %s
sed -i 's/^overlays:$/&\n- {path: proxy, nodeSelector: {matchLabels: {role: worker}}}/' perch.yaml`, strings.TrimSuffix(b.Cluster.Switch.IP, "1"), ProxyConfig)
	}
	_, err = b.Push(ctx, "Adopt the control plane", commands)
	return err
}

func (m *Machine) isWorker() bool { return !m.Runs(APIServer) && !m.Runs(Etcd) }

func (b *Testbed) setUp(ctx context.Context, m *Machine, key string) error {
	command := "perch setup --url " + b.Git.URL
	if m.isWorker() {
		if _, err := b.RunInClone(ctx, "perch fleet enroll "+m.Name); err != nil {
			return err
		}
		command += " --start --label role=worker"
	}
	// Rehearsals are most of the CPU time of a rollout, so only the first machine of each role takes them.
	settings := fmt.Sprintf(agentSettings, strings.HasSuffix(m.Name, "-1") || m.isWorker())
	_, err := m.Run(ctx, fmt.Sprintf("mkdir %[1]s; mount -t tmpfs -o size=%[2]s,mode=700 state %[1]s\ninstall -m 600 %[3]s /etc/perch/age.txt\n", StateDir, StateDirSize, key)+
		cluster.WriteCommand("/etc/perch/perch.yaml", settings)+command)
	return err
}

// moveLoadBalancerToGit replaces the imported Pods, which mount their configuration from the host, with the example.
func (b *Testbed) moveLoadBalancerToGit(ctx context.Context) (commit string, err error) {
	files, err := b.Cluster.ReadLoadBalancerExample()
	err = errors.Join(err, os.Mkdir(b.Path("load-balancer"), 0o700))
	for name, content := range files {
		err = errors.Join(err, os.WriteFile(b.Path("load-balancer/"+name), []byte(slowerChecks.Replace(content)), 0o600))
	}
	if err != nil {
		return "", err
	}
	return b.Push(ctx, "Configure the load balancer in Git", `git rm -q base/haproxy.yaml base/keepalived.yaml
sed -i '/^- keepalived.yaml/d; s|^- haproxy.yaml|- ../load-balancer|' base/kustomization.yaml`)
}
