package node

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"time"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// kubeletClient is the user that the API server is to a kubelet.
const kubeletClient = "kube-apiserver-kubelet-client"

// GrantKubeletClient lets the owner of KubeletClientCert use the kubelets' servers, as kubeadm does in an init when the API server is
// up. It returns when the API server goes by that. Before, a kubelet answers 403, and remembers it for half a minute.
func (n *Node) GrantKubeletClient(ctx context.Context) error {
	client, err := tls.LoadX509KeyPair(n.KubeletClientCert, n.KubeletClientKey)
	if err != nil {
		return err
	}
	err = n.APICreate(ctx, "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", rbacv1.ClusterRoleBinding{
		TypeMeta:   metav1.TypeMeta{APIVersion: rbacv1.SchemeGroupVersion.String(), Kind: "ClusterRoleBinding"},
		ObjectMeta: metav1.ObjectMeta{Name: "kubeadm:apiserver-kubelet-client"},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "system:kubelet-api-admin"},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: kubeletClient}},
	})
	if err != nil {
		return err
	}
	for {
		err := get(ctx, n.oneShot(look, client), n.APIServerURL+"/api/v1/nodes")
		if err == nil || ctx.Err() != nil {
			return err
		}
		wait(ctx, 100*time.Millisecond)
	}
}

// makeKubeletClient makes the CA that a lone kubelet accepts clients of, and one client.
func (n *Node) makeKubeletClient() error {
	caKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	ca := certificate("kubernetes", x509.KeyUsageCertSign)
	ca.IsCA, ca.BasicConstraintsValid = true, true
	signed, err := x509.CreateCertificate(rand.Reader, ca, ca, caKey.Public(), caKey)
	if err != nil {
		return err
	}
	if err := writePEM(n.At(filepath.Join(n.PKI, "ca.crt")), "CERTIFICATE", signed); err != nil {
		return err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	client := certificate(kubeletClient, x509.KeyUsageDigitalSignature)
	client.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if signed, err = x509.CreateCertificate(rand.Reader, client, ca, key.Public(), caKey); err != nil {
		return err
	}
	if err := writePEM(n.At(n.KubeletClientCert), "CERTIFICATE", signed); err != nil {
		return err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	return writePEM(n.At(n.KubeletClientKey), "PRIVATE KEY", secret)
}

func certificate(name string, usage x509.KeyUsage) *x509.Certificate {
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, SerialNumber: big.NewInt(time.Now().UnixNano()), KeyUsage: usage,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
	}
}

func writePEM(path, kind string, bytes []byte) error {
	return os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: bytes}), 0o600)
}
