//go:build e2ekubeadm

package kubeadm

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/framework/node"
)

// joiningName is the name of the new node in docs/nodes.md.
const joiningName = "cp-3"

// joinSecondNode adds a blank machine to the control plane by the documented procedure. The kubelet gets its credential
// through the new API server, as on a real node. No Pod restarts when perch adopts the node, and the next push reaches both.
func (u *upgraded) joinSecondNode() {
	joining := u.startBlankNode()
	credentials, err := u.n.AllowJoin(u.Context())
	u.must(err)
	examples := strings.NewReplacer(
		"cp-2=https://192.0.2.12:2380,", "", "cp-2, ", "",
		"192.0.2.11", u.n.IP, "192.0.2.13", joining.n.IP,
		"https://git.example.com/fleet.git", u.git.Dir,
		"ENDPOINT", u.n.Member().Endpoint, "TOKEN", credentials.Token, "HASH", credentials.CACertHash, "KEY", credentials.CertificateKey,
	)
	const heading = "Join from a clone"
	blocks := manual.Blocks(u.T, "docs/nodes.md", heading, "sh")
	first := u.containers()
	observers := []*observer{u.observe(u.n), u.observe(joining.n)}

	u.addToFleetFile(examples.Replace(manual.Blocks(u.T, "docs/nodes.md", heading, "yaml")[0]))
	u.appendToFile(".sops.yaml", "  - "+joining.installKey("other.txt")+"\n")
	u.sops("updatekeys", "--yes", encryptionFile)
	commit := u.git.CommitAll("Add " + joiningName)
	if output := joining.types("cd " + joining.n.Dir + "\n" + strings.Replace(examples.Replace(blocks[0]), "COMMIT", commit, 1)); strings.Contains(output, "Warning") {
		u.Errorf("got a warning:\n%s", output)
	}
	joining.runKubeadmJoin(examples.Replace(blocks[1]))
	u.assertControlPlaneNode(joiningName)
	second := joining.containers()
	joining.types(examples.Replace(blocks[2]))
	u.confirms(commit)
	joining.confirms(commit)
	u.restartsNothing(first)
	joining.restartsNothing(second)

	u.git.Edit("base/kube-scheduler.yaml", "    - kube-scheduler\n", "    - kube-scheduler\n    - --kube-api-burst=101\n")
	commit = u.git.CommitAll("Raise the burst of the schedulers")
	for _, member := range []*upgraded{u, joining} {
		member.confirms(commit)
		if text := member.manifest("kube-scheduler"); !strings.Contains(text, "--kube-api-burst=101") {
			u.Errorf("an edit of base has not reached %s:\n%s", member.n.Name, text)
		}
	}
	// The Secrets of both API servers are read from the first etcd member, which also proves that there is only one cluster.
	for _, observer := range observers {
		u.assertProtected(observer, 1)
	}
}

// startBlankNode starts a machine that has no credentials, no running kubelet and no agent configuration.
func (u *upgraded) startBlankNode() *upgraded {
	u.Helper()
	member := *u.n.Member()
	member.IP = member.Switch.Address(13)
	// The kubelet runs briefly while the machine is set up, and must not register then.
	member.Endpoint = member.IP + ":6443"
	options := node.Options{Name: joiningName, Kubeadm: true, Member: &member}
	if strings.Contains(u.manifest("kube-apiserver"), ":"+node.PreviousKubernetes) {
		options.Kubelet = node.OldKubelet
	}
	blank := &upgraded{T: u.T, git: u.git, tl: u.tl, n: node.Start(u.T, options), config: "/etc/perch/perch.yaml"}
	blank.stateDir = filepath.Join(blank.n.Dir, "var-lib", "perch")
	u.must(blank.n.ResetForJoin(u.Context()))
	installDir, err := blank.n.InstallPerch(binary)
	u.must(err)
	go blank.follow(joiningName, filepath.Join(installDir, "perch.log"))
	u.must(os.Mkdir(blank.stubDir(), 0o700))
	u.must(os.WriteFile(filepath.Join(blank.stubDir(), "systemctl"), []byte(systemctlStub), 0o700))
	return blank
}

// stubDir is the first directory in the PATH of the documented commands.
func (u *upgraded) stubDir() string { return filepath.Join(u.n.Dir, "stubs") }

// systemctlStub adds the kubelet to the replacement for systemctl from node.InstallPerch. It leaves the start to the test.
const systemctlStub = `#!/bin/sh
node=$(dirname "$0")/..
case "$*" in
*perch*) exec "$node/bin/systemctl" "$@" ;;
"start kubelet" | "restart kubelet") touch "$node/kubelet-requested" ;;
esac
`

// addToFleetFile merges the documented excerpt into the fleet file.
func (u *upgraded) addToFleetFile(excerpt string) {
	u.Helper()
	nodeNames := regexp.MustCompile(`nodeNames: \[.*\]`)
	_, entry, _ := strings.Cut(excerpt, "\nnodes:\n")
	u.git.Edit("perch.yaml", "nodeNames: ["+u.n.Name+"]", nodeNames.FindString(excerpt))
	u.git.Edit("perch.yaml", "\nnodes:\n", "\nnodes:\n"+entry)
}

// runKubeadmJoin runs a join command, and starts the kubelet when kubeadm requests it. It adds the arguments that a test node
// needs. The preflight phase is skipped because it would pull images from a registry.
func (u *upgraded) runKubeadmJoin(command string) {
	u.Helper()
	ctx, cancel := context.WithCancel(u.Context())
	done := make(chan struct{})
	defer func() {
		cancel()
		<-done
	}()
	go func() {
		defer close(done)
		for wait.Sleep(ctx, 100*time.Millisecond) {
			if _, err := os.Stat(filepath.Join(u.n.Dir, "kubelet-requested")); err == nil {
				if err := u.n.StartKubelet(ctx); err != nil {
					u.Error(err)
				}
				return
			}
		}
	}()
	u.types(fmt.Sprintf("%s --node-name=%s --apiserver-advertise-address=%s --cri-socket=%s --skip-phases=preflight",
		strings.TrimSpace(command), u.n.Name, u.n.IP, u.n.CRIEndpoint))
}

func (u *upgraded) assertControlPlaneNode(name string) {
	u.Helper()
	var registered corev1.Node
	u.get("/api/v1/nodes/"+name, &registered)
	if _, isControlPlane := registered.Labels["node-role.kubernetes.io/control-plane"]; !isControlPlane {
		u.Errorf("Node %s has the labels %v, want the control-plane role", name, registered.Labels)
	}
}
