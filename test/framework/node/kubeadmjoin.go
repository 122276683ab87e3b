package node

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

// JoinCredentials holds the arguments of kubeadm join --control-plane that the cluster issues.
type JoinCredentials struct {
	Token          string
	CACertHash     string
	CertificateKey string
}

var (
	bootstrapTokenPattern = regexp.MustCompile(`\b[a-z0-9]{6}\.[a-z0-9]{16}\b`)
	certificateKeyPattern = regexp.MustCompile(`\b[0-9a-f]{64}\b`)
)

// AllowJoin creates a bootstrap token and uploads the certificate authorities of a cluster that InitPreviousCluster has created.
func (n *Node) AllowJoin(ctx context.Context) (JoinCredentials, error) {
	var credentials JoinCredentials
	// With its default kubeconfig, kubeadm also grants the rights of admin.conf, which a joining node uses.
	output, err := n.Do(ctx, n.programs.previousKube("kubeadm"), "init", "phase", "bootstrap-token", "--config="+n.kubeadmConfig())
	if err != nil {
		return credentials, err
	}
	credentials.Token = bootstrapTokenPattern.FindString(output)
	output, err = n.Do(ctx, n.programs.previousKube("kubeadm"), "init", "phase", "upload-certs", "--upload-certs", "--config="+n.kubeadmConfig())
	if err != nil {
		return credentials, err
	}
	credentials.CertificateKey = certificateKeyPattern.FindString(output)
	credentials.CACertHash, err = hashPublicKey(filepath.Join(n.PKI, "ca.crt"))
	return credentials, err
}

// hashPublicKey returns the value of --discovery-token-ca-cert-hash (cmd/kubeadm/app/util/pubkeypin).
func hashPublicKey(certificateFile string) (string, error) {
	data, err := os.ReadFile(filepath.Clean(certificateFile))
	if err != nil {
		return "", err
	}
	block, _ := pem.Decode(data)
	if block == nil {
		return "", fmt.Errorf("%s contains no certificate", certificateFile)
	}
	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(certificate.RawSubjectPublicKeyInfo)
	return "sha256:" + hex.EncodeToString(sum[:]), nil
}

// ResetForJoin stops the kubelet and removes all certificates and kubeconfigs, which leaves a machine that has never joined
// a cluster. It also imports the control plane of PreviousKubernetes. The node must have the Kubeadm option.
func (n *Node) ResetForJoin(ctx context.Context) error {
	n.StopKubelet()
	if _, err := n.Do(ctx, "sh", "-ec", `rm -r "$1" "$2"/*.conf`, "sh", n.PKI, n.KubeconfigDir); err != nil {
		return err
	}
	images := n.KubeadmEtcds()
	for _, name := range controlPlaneComponents {
		images = append(images, Image{Name: "registry.k8s.io/" + name + ":" + PreviousKubernetes, Program: n.programs.previousKube(name), As: name})
	}
	return n.ImportImages(ctx, images...)
}

// bootstrapFlags returns the flags that kubeadm's systemd drop-in and kubelet configuration add during a join. With
// rotation, the kubelet starts its static Pods while it waits for a certificate (cmd/kubelet/app/server.go,
// buildKubeletClientConfig).
func (n *Node) bootstrapFlags() []string {
	kubeconfig := filepath.Join(n.KubeconfigDir, "bootstrap-kubelet.conf")
	if _, err := os.Stat(kubeconfig); err != nil {
		return nil
	}
	return []string{"--bootstrap-kubeconfig=" + kubeconfig, "--rotate-certificates"}
}
