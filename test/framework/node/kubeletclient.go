package node

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/testing/certtest"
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
	ca := certtest.NewCA("kubernetes")
	err := certtest.New(certtest.Leaf(kubeletClient), ca).WriteFiles(strings.TrimSuffix(n.At(n.KubeletClientCert), ".crt"))
	return errors.Join(err, os.WriteFile(n.At(filepath.Join(n.PKI, "ca.crt")), []byte(ca.CertificatePEM()), 0o600))
}
