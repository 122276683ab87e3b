package renewal

import (
	"errors"

	"github.com/perch-gitops/perch/internal/kubeconfig"
	"github.com/perch-gitops/perch/sync/certificates"
)

var errNoEmbeddedCertificate = errors.New("its current context has no embedded client certificate")

// parseKubeconfig parses a kubeconfig that kubeadm can renew.
func parseKubeconfig(data []byte) (*kubeconfig.Document, error) {
	document, err := kubeconfig.ParseDocument(data)
	if err != nil {
		return nil, err
	}
	if len(document.User.ClientCertificateData) == 0 {
		return nil, errNoEmbeddedCertificate
	}
	return document, nil
}

// listRoots identifies the trusted CAs by name and key. A CA certificate that was reissued with other dates is the same CA.
func listRoots(document *kubeconfig.Document) []string {
	var roots []string
	for _, ca := range certificates.ParseValid(document.Cluster.CertificateAuthorityData) {
		roots = append(roots, ca.Subject.String()+string(ca.RawSubjectPublicKeyInfo))
	}
	return toSet(roots)
}
