package apiclient

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"time"
)

// Credential describes the credential that an agent presents to the API server.
type Credential struct {
	// File is the file that contains the credential.
	File string
	// User and NotAfter are the common name and the expiration of the client certificate. They are zero for a token.
	User     string
	NotAfter time.Time
	// IsRotated is true if the kubelet renews the credential.
	IsRotated bool
}

// ReadCredential describes an agent's credential without contacting the cluster. It returns an error if the credential
// is unusable or belongs to the kubelet of another node.
func ReadCredential(c Access) (Credential, error) {
	config, err := c.loadRESTConfig()
	if err != nil {
		return Credential{}, err
	}
	credential := Credential{File: c.Kubeconfig}
	data := config.CertData
	if len(data) == 0 && config.CertFile != "" {
		credential.File = config.CertFile
		if data, err = os.ReadFile(config.CertFile); err != nil {
			return credential, fmt.Errorf("read client certificate: %w", err)
		}
	}
	if len(data) == 0 {
		return credential, nil
	}
	certificate, err := parseLeafCertificate(data)
	if err != nil {
		return credential, fmt.Errorf("parse client certificate in %s: %w", credential.File, err)
	}
	credential.User = certificate.Subject.CommonName
	credential.NotAfter = certificate.NotAfter
	if c.Kubelet == nil {
		return credential, nil
	}
	credential.IsRotated = credential.File == c.Kubelet.RotatedCertificate
	if want := KubeletUserPrefix + c.Node; credential.User != want {
		return credential, fmt.Errorf("the client certificate in %s is for %q instead of %q; node.name must match the kubelet's node name, "+
			"and kubelet.kubeconfig must be the kubelet's kubeconfig", credential.File, credential.User, want)
	}
	return credential, nil
}

// parseLeafCertificate returns the first certificate in PEM data, which may also contain a key.
func parseLeafCertificate(data []byte) (*x509.Certificate, error) {
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			return x509.ParseCertificate(block.Bytes)
		}
	}
	return nil, errors.New("no certificate found")
}
