package webhook_test

import (
	"crypto/tls"
	"crypto/x509"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/webhook"
	"github.com/perch-gitops/perch/internal/testing/certtest"
)

// authority is a CA of the test's own.
type authority struct{ *certtest.Pair }

func newAuthority(*testing.T) *authority { return &authority{certtest.NewCA("test")} }

// issue returns a certificate for loopback, and its key.
func (a *authority) issue(serial int64) (certificate, key []byte) {
	pair := certtest.New(x509.Certificate{SerialNumber: big.NewInt(serial), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}, a.Pair)
	return []byte(pair.CertificatePEM()), []byte(pair.KeyPEM())
}

func (a *authority) trust() *tls.Config {
	return &tls.Config{RootCAs: a.Pool(), MinVersion: tls.VersionTLS10} //nolint:gosec // what the server takes is what is tried
}

func write(t *testing.T, path string, data []byte, mode os.FileMode) {
	t.Helper()
	if err := os.WriteFile(path+".new", data, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path+".new", mode); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}

// encrypted starts a listener with certificate 1.
func encrypted(t *testing.T, ca *authority) (*site, webhook.Config) {
	t.Helper()
	dir := t.TempDir()
	c := webhook.Config{Provider: "plain", CertificateFile: filepath.Join(dir, "tls.crt"), KeyFile: filepath.Join(dir, "tls.key")}
	certificate, key := ca.issue(1)
	write(t, c.CertificateFile, certificate, 0o644)
	write(t, c.KeyFile, key, 0o600)
	s := listen(t, c)
	s.client.Transport = &http.Transport{TLSClientConfig: ca.trust(), ForceAttemptHTTP2: true, DisableKeepAlives: true}
	s.url = "https" + strings.TrimPrefix(s.url, "http")
	return s, c
}

// serial is the certificate's that a new connection is shown.
func (s *site) serial(config *tls.Config) int64 {
	s.t.Helper()
	connection, err := tls.Dial("tcp", strings.TrimPrefix(s.url, "https://"), config)
	if err != nil {
		s.t.Fatal(err)
	}
	defer connection.Close() //nolint:errcheck // only the handshake counts
	return connection.ConnectionState().PeerCertificates[0].SerialNumber.Int64()
}

func TestARenewedCertificateCountsAtOnce(t *testing.T) {
	ca := newAuthority(t)
	s, c := encrypted(t, ca)
	s.post(http.StatusAccepted, publishedPayload, all[3].proof)
	s.polled(true)
	if serial := s.serial(ca.trust()); serial != 1 {
		t.Errorf("certificate %d", serial)
	}
	certificate, key := ca.issue(2)
	write(t, c.CertificateFile, certificate, 0o644)
	if serial := s.serial(ca.trust()); serial != 1 {
		t.Errorf("certificate %d with the other one's key", serial)
	}
	if log := s.log.String(); strings.Count(log, "using the previous one") != 1 {
		t.Errorf("logged %s", log)
	}
	write(t, c.KeyFile, key, 0o600)
	if serial := s.serial(ca.trust()); serial != 2 {
		t.Errorf("certificate %d after it was renewed", serial)
	}
	s.post(http.StatusAccepted, publishedPayload, all[3].proof)
}

func TestWhatTLSIsSpoken(t *testing.T) {
	ca := newAuthority(t)
	s, _ := encrypted(t, ca)
	old := ca.trust()
	old.MaxVersion = tls.VersionTLS11
	if connection, err := tls.Dial("tcp", strings.TrimPrefix(s.url, "https://"), old); err == nil {
		connection.Close() //nolint:errcheck // it should not be
		t.Error("TLS 1.1 is spoken")
	}
	modern := ca.trust()
	modern.NextProtos = []string{"h2", "http/1.1"}
	connection, err := tls.Dial("tcp", strings.TrimPrefix(s.url, "https://"), modern)
	if err != nil {
		t.Fatal(err)
	}
	defer connection.Close() //nolint:errcheck // only the handshake counts
	if protocol := connection.ConnectionState().NegotiatedProtocol; protocol == "h2" {
		t.Error("HTTP/2 is spoken")
	}
	s.url = "http" + strings.TrimPrefix(s.url, "https")
	s.post(http.StatusBadRequest, publishedPayload, all[3].proof) // the server's own answer to who speaks plainly
	s.counted()
}

func TestWithoutAGoodCertificateNothingListens(t *testing.T) {
	ca := newAuthority(t)
	certificate, key := ca.issue(1)
	_, other := ca.issue(2)
	for _, c := range []struct {
		name   string
		change func(crt, key string)
		want   string
	}{
		{"nothing wrong", func(string, string) {}, ""},
		{"no certificate", func(crt, _ string) { os.Remove(crt) }, "certificateFile"},         //nolint:errcheck // the test tells
		{"no key", func(_, key string) { os.Remove(key) }, "keyFile"},                         //nolint:errcheck // the same
		{"a key for others", func(_, key string) { os.Chmod(key, 0o640) }, "chmod 600"},       //nolint:errcheck // the same
		{"a certificate of others", func(crt, _ string) { os.Chmod(crt, 0o666) }, "go-w"},     //nolint:errcheck // the same
		{"another key", func(_, path string) { write(t, path, other, 0o600) }, "keyFile"},     //nolint:errcheck // the same
		{"rubbish", func(crt, _ string) { write(t, crt, []byte("x"), 0o644) }, "tls.crt"},     //nolint:errcheck // the same
		{"a folder", func(_, key string) { os.Remove(key); os.Mkdir(key, 0o700) }, "keyFile"}, //nolint:errcheck // the same
		{"a pipe", func(_, key string) { os.Remove(key); _ = syscall.Mkfifo(key, 0o600) }, "keyFile"},
		{"a pipe for a certificate", func(crt, _ string) { os.Remove(crt); _ = syscall.Mkfifo(crt, 0o600) }, "regular"},
		{"too much", func(crt, _ string) { write(t, crt, make([]byte, 1<<20), 0o644) }, "exceeds"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			config := webhook.Config{Listen: "127.0.0.1:0", Provider: "plain", SecretFile: "s", CertificateFile: filepath.Join(dir, "tls.crt"), KeyFile: filepath.Join(dir, "tls.key")}
			write(t, config.CertificateFile, certificate, 0o644)
			write(t, config.KeyFile, key, 0o600)
			c.change(config.CertificateFile, config.KeyFile)
			l, err := webhook.Listen(config, webhook.Options{ReadSecret: func() ([]byte, error) { return []byte("s"), nil }, Poll: func() {}, Log: logrus.New()})
			if c.want == "" {
				if err != nil {
					t.Fatal(err)
				}
				stopped, stop := contextThatEnded()
				defer stop()
				if err := l.Serve(stopped); err != nil { // gives the address back
					t.Error(err)
				}
				return
			}
			if l != nil || err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, %v", l, err)
			}
		})
	}
}
