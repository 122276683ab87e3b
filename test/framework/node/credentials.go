package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// makeCredentials has kubeadm make the certificates and kubeconfigs of a control plane. A kubelet that is alone gets a CA and a
// client of its own under the names of kubeadm's.
func (n *Node) makeCredentials(ctx context.Context) error {
	if n.Standalone {
		return n.makeKubeletClient()
	}
	if err := n.copyAuthorities(); err != nil {
		return err
	}
	config := "--config=" + filepath.Join(n.Dir, "kubeadm.yaml")
	for _, args := range [][]string{
		{"init", "phase", "certs", "all", config},
		{"init", "phase", "kubeconfig", "all", config, "--kubeconfig-dir=" + n.KubeconfigDir},
	} {
		if out, err := exec.CommandContext(ctx, n.kubernetesBinary("kubeadm"), args...).CombinedOutput(); err != nil {
			return fmt.Errorf("kubeadm %v: %w\n%s", args[:4], err, out)
		}
	}
	return nil
}

// UserKubeconfig has kubeadm make a kubeconfig for a user, as an administrator does. It speaks to all API servers of a cluster where
// they are found, or to this node's own.
func (n *Node) UserKubeconfig(ctx context.Context, user, organization string, own bool) ([]byte, error) {
	config, err := os.ReadFile(n.At(filepath.Join(n.Dir, "kubeadm.yaml")))
	if err != nil {
		return nil, err
	}
	if own && n.Member() != nil {
		config = []byte(strings.Replace(string(config), "controlPlaneEndpoint: "+n.Member().Endpoint, "", 1))
	}
	file, err := os.CreateTemp(n.Dir, "kubeadm-user-*.yaml")
	if err != nil {
		return nil, err
	}
	defer os.Remove(file.Name()) //nolint:errcheck // the node's folder goes anyway
	if _, err := file.Write(config); err != nil {
		return nil, err
	}
	if err := file.Close(); err != nil {
		return nil, err
	}
	kubeadm := exec.CommandContext(ctx, n.kubernetesBinary("kubeadm"), "kubeconfig", "user", "--config="+file.Name(), "--client-name="+user, "--org="+organization)
	out, err := kubeadm.Output()
	if err != nil {
		return nil, fmt.Errorf("kubeadm kubeconfig user: %w", err)
	}
	return out, nil
}

// APIServerReady returns nil if the API server's /readyz says ok.
func (n *Node) APIServerReady(ctx context.Context) error {
	return get(ctx, n.oneShot(look), n.APIServerURL+"/readyz")
}

// EtcdHealthy returns nil if the etcd member of this node answers clients and has a leader.
func (n *Node) EtcdHealthy(ctx context.Context) error {
	pair := filepath.Join(n.PKI, "etcd", "healthcheck-client")
	certificate, err := tls.LoadX509KeyPair(pair+".crt", pair+".key")
	if err != nil {
		return err
	}
	return get(ctx, n.oneShot(look, certificate), n.EtcdURL+"/health")
}

// How long an answer may take: to a look that is repeated, and to a request that is made once, on a busy machine.
const (
	look = 2 * time.Second
	once = 30 * time.Second
)

// oneShot opens a connection for each request, so that an answer is one of the server that runs now. It trusts any server:
// these are all on the node's loopback.
func (n *Node) oneShot(timeout time.Duration, certificates ...tls.Certificate) *http.Client {
	return &http.Client{
		Timeout: timeout,
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext:       n.dialNetwork,
			TLSClientConfig:   &tls.Config{Certificates: certificates, InsecureSkipVerify: true},
		},
	}
}
