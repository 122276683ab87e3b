// Package webhook triggers a Git poll when it receives an authenticated request.
//
// It ignores the branches and commits in the payload, and the agent fetches from Git as in any other poll. A duplicated
// or replayed request therefore costs only one poll, and a lost request only delays the sync until the next scheduled
// poll.
package webhook

import (
	"crypto/tls"
	"fmt"
	"log"
	"net"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/net/netutil"

	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/internal/httpserver"
)

// These limits bound the resources that unauthenticated clients can consume.
const (
	// maxConnections limits concurrent connections. Further connections wait in the kernel's accept queue.
	maxConnections = 32
	// maxBodyBytes matches GitHub's payload limit. The body is hashed as a stream and is not buffered.
	maxBodyBytes = 25 << 20
	readTimeout  = 30 * time.Second
)

// The files are read only for a request, so without a reload, these faults last until the next one.
var (
	secretFault      = faults.Fault{Summary: "the webhook rejects every push", Fix: "repair webhook.secretFile, and run `systemctl reload perch`"}
	certificateFault = faults.Fault{Summary: "the webhook serves its previous certificate", Fix: "repair its files, and run `systemctl reload perch`"}
)

// Options configures the webhook listener.
type Options struct {
	// ReadSecret is called on every request, so that rotating the secret does not require a restart.
	ReadSecret func() ([]byte, error)
	// Poll triggers a Git poll. Calls are never concurrent and are at least minPollInterval apart.
	Poll func()
	// OnResult is called for each request with one of Results if it was authenticated, or one of RejectionReasons
	// otherwise.
	OnResult func(string)
	Log      logrus.FieldLogger
	// Faults learns of a secret or a certificate that has become unreadable. It may be nil.
	Faults *faults.Set

	// secretFile is the configured file name, which is used in error messages.
	secretFile string
}

// Listen verifies that the secret and the certificate are readable and binds the configured address. The caller must
// call Serve.
func Listen(c Config, o Options) (*httpserver.Listener, error) {
	if err := c.Validate().Err(); err != nil {
		return nil, fmt.Errorf("webhook: %w", err)
	}
	if _, err := readSecret(o); err != nil {
		return nil, fmt.Errorf("webhook: %w", err)
	}
	var tlsConfig *tls.Config
	if c.CertificateFile != "" {
		loader := &keyPairLoader{certificateFile: c.CertificateFile, keyFile: c.KeyFile, log: o.Log, faults: o.Faults}
		if _, err := loader.getCertificate(nil); err != nil {
			return nil, fmt.Errorf("webhook: %w", err)
		}
		tlsConfig = &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: loader.getCertificate, NextProtos: []string{"http/1.1"}}
	}
	address, err := httpserver.ParseAddress(c.Listen, defaultPort)
	if err != nil {
		return nil, fmt.Errorf("webhook: listen %w", err)
	}
	socket, err := httpserver.Listen(address)
	if err != nil {
		return nil, fmt.Errorf("webhook: %w", err)
	}
	o.secretFile = c.SecretFile
	read := o.ReadSecret
	o.ReadSecret = func() ([]byte, error) {
		secret, err := read()
		o.Faults.Record(secretFault, err)
		return secret, err
	}
	return newListener(socket, tlsConfig, c.Provider, o), nil
}

func newListener(socket net.Listener, tlsConfig *tls.Config, provider string, o Options) *httpserver.Listener {
	socket = netutil.LimitListener(socket, maxConnections)
	if tlsConfig != nil {
		socket = tls.NewListener(socket, tlsConfig)
	}
	trigger := newPollTrigger(o.Poll)
	l := httpserver.New("webhook", socket, newHandler(providers[provider], o, trigger.requestPoll))
	// The write timeout starts when the headers are read, so the handler resets it after reading the body.
	l.Server.ReadTimeout = readTimeout
	l.Server.ErrorLog = log.New(debugLogWriter{o.Log}, "", 0)
	l.Background = trigger.run
	return l
}
