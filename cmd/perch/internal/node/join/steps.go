// Package join prepares a machine for kubeadm join --control-plane: it checks the agent configuration that was copied from another
// node, fetches the commit that the other nodes run, and keeps the agent from starting too early. It also describes the steps
// that join a control-plane node or an etcd host.
package join

import (
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/internal/shell"
)

// DefaultPatchDir is where perch prepare-join writes its patches for kubeadm.
const DefaultPatchDir = "/etc/kubernetes/perch/patches"

// discoveryFileSteps gives the new node a kubeconfig with only the cluster's address, its CA and a bootstrap token. The token
// must be in the file, or kubeadm would still request cluster-info anonymously (cmd/kubeadm/app/discovery/file).
const discoveryFileSteps = `server=$(kubectl --kubeconfig=/etc/kubernetes/admin.conf config view --minify -o jsonpath='{..server}')
  %[1]s# kubectl --kubeconfig=/root/discovery.conf config set-cluster kubernetes --server="$server" --certificate-authority=/etc/kubernetes/pki/ca.crt --embed-certs
  %[1]s# kubectl --kubeconfig=/root/discovery.conf config set-credentials join --token="$(kubeadm token create)"
  %[1]s# kubectl --kubeconfig=/root/discovery.conf config set-context join --cluster=kubernetes --user=join
  %[1]s# kubectl --kubeconfig=/root/discovery.conf config use-context join
  %[1]s# scp -p /root/discovery.conf %[2]s:/root/`

// Steps describes the commands that join one node.
type Steps struct {
	// Survivor is a node of the cluster, and Node is the new one.
	Survivor, Node string
	Commit         string
	// Members lists the present etcd members as NAME=URL. It is empty if Git has that list.
	Members []string
	// HasExternalEtcd is true if the node runs no etcd.
	HasExternalEtcd bool
	// NeedsDiscoveryFile is true if an API server may deny the anonymous request of kubeadm's token discovery.
	NeedsDiscoveryFile bool
}

// String returns each command after the name of the node that runs it. The commands need root.
func (s Steps) String() string {
	node := shell.Quote(s.Node)
	prepare := "perch prepare-join --node " + node + " --commit " + s.Commit
	if len(s.Members) > 0 {
		prepare += " --members " + shell.Quote(strings.Join(s.Members, ","))
	}
	upload := "kubeadm init phase upload-certs --upload-certs"
	legend := "The first of these prints KEY, and the second prints the start of the join command."
	if s.HasExternalEtcd {
		// Without the configuration, kubeadm assumes a local etcd, and omits the client certificate for the external one
		// (cmd/kubeadm/app/phases/copycerts, certsToTransfer).
		upload = "kubectl --kubeconfig /etc/kubernetes/admin.conf -n kube-system get configmap kubeadm-config -o jsonpath='{.data.ClusterConfiguration}' > cluster-configuration.yaml\n" +
			"  " + shell.Quote(s.Survivor) + "# " + upload + " --config cluster-configuration.yaml"
		legend = "The second of these prints KEY, and the third prints the start of the join command."
	}
	discoverySteps := "kubeadm token create --print-join-command --certificate-key KEY"
	joinFlags := "…"
	if s.NeedsDiscoveryFile {
		discoverySteps = fmt.Sprintf(discoveryFileSteps, shell.Quote(s.Survivor), node)
		joinFlags = "--discovery-file /root/discovery.conf --control-plane --certificate-key KEY"
		legend = "The join uses a discovery file, because the API servers may deny anonymous requests. Add the flags that prepare-join prints.\nThe upload prints KEY."
	}
	return fmt.Sprintf(`  %[1]s# %[5]s
  %[1]s# %[7]s
  %[1]s# scp -rp /etc/perch %[2]s:/etc/
  %[2]s# %[3]s
  %[2]s# kubeadm join %[8]s --patches %[4]s
  %[2]s# perch setup --start

If root cannot log in with SSH, replace scp as docs/nodes.md describes.
%[6]s
KEY expires after two hours, and with the next upload, so begin with the first command just before each join.`, shell.Quote(s.Survivor), node, prepare, DefaultPatchDir, upload, legend, discoverySteps, joinFlags)
}
