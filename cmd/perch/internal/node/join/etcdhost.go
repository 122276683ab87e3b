package join

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"strings"

	"github.com/perch-gitops/perch/internal/shell"
)

// EtcdCAKeyCaution applies to every etcd host that leaves. kubeadm's guide keeps the key on the first host only.
const EtcdCAKeyCaution = "if the old host has the only /etc/kubernetes/pki/etcd/ca.key, copy it to another etcd host first; kubeadm reset deletes it"

// EtcdHostSteps describes the commands that make a clean machine an etcd host, once the repository has its entry.
type EtcdHostSteps struct {
	// Survivor is an etcd host that stays, and Endpoint is a client URL of its member.
	Survivor, Endpoint string
	// Node is the new host, and PeerURLs holds the advertised peer URLs of its member.
	Node     string
	PeerURLs []string
}

// String returns each command after the name of the host that runs it. The commands need root.
func (s EtcdHostSteps) String() string {
	config := fmt.Sprintf(`{"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": "InitConfiguration", "nodeRegistration": {"name": %q}, "localAPIEndpoint": {"advertiseAddress": %q}}`,
		s.Node, s.findAddress())
	return fmt.Sprintf(`Install kubeadm and perch on %[2]s, which must have no etcd data, and set up its kubelet like that of %[1]s.
If the other hosts are Nodes, join and enroll it too, as docs/external-etcd.md describes. If root cannot log in with SSH, replace scp as docs/nodes.md describes.
Issue its certificates. CA_HOST has the key of etcd's CA. If that host is the lost one, take the key from its backup, and omit the rm.

  %[2]s# mkdir -p %[3]s
  CA_HOST# scp -p %[3]s/ca.crt %[3]s/ca.key %[2]s:%[3]s/
  %[2]s# echo %[4]s > etcd-host.json
  %[2]s# for name in server peer healthcheck-client; do kubeadm init phase certs etcd-$name --config etcd-host.json; done
  %[2]s# rm %[3]s/ca.key

Add the member as a learner, which cannot cost the quorum. If the copied configuration names %[1]s or its address, correct that first.

  %[1]s# scp -rp /etc/perch %[2]s:/etc/
  %[1]s# export ETCDCTL_ENDPOINTS=%[5]s ETCDCTL_CACERT=%[3]s/ca.crt
  %[1]s# export ETCDCTL_CERT=%[3]s/peer.crt ETCDCTL_KEY=%[3]s/peer.key
  %[1]s# etcdctl member add %[2]s --learner --peer-urls=%[6]s
  %[2]s# perch setup --start
  %[1]s# until etcdctl member promote ID; do sleep 5; done

"member add" prints ID. Run the last command without waiting for perch setup, because perch confirms only a promoted member.`,
		shell.Quote(s.Survivor), shell.Quote(s.Node), "/etc/kubernetes/pki/etcd", shell.Quote(config),
		shell.Quote(cmp.Or(s.Endpoint, "CLIENT_URL")), shell.Quote(cmp.Or(strings.Join(s.PeerURLs, ","), "PEER_URL")))
}

// findAddress returns the new host's IP address, or a placeholder if its peer URLs have none.
func (s EtcdHostSteps) findAddress() string {
	for _, peerURL := range s.PeerURLs {
		if u, err := url.Parse(peerURL); err == nil && net.ParseIP(u.Hostname()) != nil {
			return u.Hostname()
		}
	}
	return "ADDRESS"
}

// EtcdHostReplacement describes how to replace an etcd host under the same name and address, after its member has been removed.
type EtcdHostReplacement EtcdHostSteps

// String starts with the edit of the repository, because kubeadm's guide gives every host --initial-cluster-state=new.
func (r EtcdHostReplacement) String() string {
	steps := EtcdHostSteps(r)
	return fmt.Sprintf(`The new host installs what Git has, so first revert any commit that has failed, and cancel the barriers that are still pending.
Give %[1]s --initial-cluster-state=existing, and the present members and itself in --initial-cluster. To do so, run this in a clone, commit and push:

  perch node add %[1]s --ip %[2]s --replaces %[1]s

%[3]s`, shell.Quote(r.Node), steps.findAddress(), steps)
}
