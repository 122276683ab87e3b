// Package certtest creates the certificates of all tests. Its functions panic on an invalid template.
package certtest

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"time"
)

// Pair is a certificate with its key.
type Pair struct {
	Certificate *x509.Certificate
	Key         *ecdsa.PrivateKey
}

// New returns a certificate with a new key. It is self-signed if the issuer is nil, and valid from yesterday until next year
// unless the template has other dates.
func New(template x509.Certificate, issuer *Pair) *Pair {
	return NewWithKey(template, issuer, NewKey(elliptic.P256()))
}

// NewWithKey is like New for an existing key.
func NewWithKey(template x509.Certificate, issuer *Pair, key *ecdsa.PrivateKey) *Pair {
	template.NotBefore = cmp.Or(template.NotBefore, time.Now().AddDate(0, 0, -1))
	template.NotAfter = cmp.Or(template.NotAfter, time.Now().AddDate(1, 0, 0))
	issuer = cmp.Or(issuer, &Pair{&template, key})
	der := must(x509.CreateCertificate(rand.Reader, &template, issuer.Certificate, key.Public(), issuer.Key))
	return &Pair{must(x509.ParseCertificate(der)), key}
}

// NewKey returns a private key.
func NewKey(curve elliptic.Curve) *ecdsa.PrivateKey {
	return must(ecdsa.GenerateKey(curve, rand.Reader))
}

// NewCA returns a certificate authority.
func NewCA(name string) *Pair {
	return New(x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}, nil)
}

// Leaf returns the template for a client, and for a server with the given names or addresses.
func Leaf(name string, hosts ...string) x509.Certificate {
	template := x509.Certificate{Subject: pkix.Name{CommonName: name}, KeyUsage: x509.KeyUsageDigitalSignature}
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return template
}

// CertificatePEM encodes the certificate.
func (p *Pair) CertificatePEM() string { return encode("CERTIFICATE", p.Certificate.Raw) }

// KeyPEM encodes the key.
func (p *Pair) KeyPEM() string {
	return encode("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(p.Key)))
}

// PEM encodes the certificate and then its key.
func (p *Pair) PEM() string { return p.CertificatePEM() + p.KeyPEM() }

// WriteFiles writes the files prefix.crt and prefix.key.
func (p *Pair) WriteFiles(prefix string) error {
	return errors.Join(os.WriteFile(prefix+".crt", []byte(p.CertificatePEM()), 0o600), os.WriteFile(prefix+".key", []byte(p.KeyPEM()), 0o600))
}

// TLS returns the value for tls.Config.Certificates.
func (p *Pair) TLS() []tls.Certificate {
	return []tls.Certificate{{Certificate: [][]byte{p.Certificate.Raw}, PrivateKey: p.Key}}
}

// Pool returns a pool with only this certificate.
func (p *Pair) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(p.Certificate)
	return pool
}

func encode(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
