// Package webhook makes the agent poll Git when an authenticated request comes in.
//
// It does not read what a request says about branches and commits: the agent asks Git itself, as at each poll. So a request
// that is sent twice, or replayed, costs one poll and nothing else. One that is lost costs the wait until the next poll.
package webhook

import (
	"crypto/tls"
	"fmt"
	"log"
	"net"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/net/netutil"

	"github.com/perch-gitops/perch/internal/httpserver"
)

// The limits for what strangers can use.
const (
	connections = 32       // at once; further ones wait in the kernel
	bodyBytes   = 25 << 20 // GitHub's own limit for a payload; it is hashed as it comes, and not kept
	requestWait = 30 * time.Second
)

// Options connect a listener to the agent.
type Options struct {
	// Secret is called at each request, so that a new secret needs no restart.
	Secret func() ([]byte, error)
	// Poll makes the agent poll Git. Calls are never concurrent, and at least 5 seconds apart.
	Poll func()
	// Result gets the result of each request: one of Results if it was authenticated, else one of Reasons.
	Result func(string)
	Log    logrus.FieldLogger

	secretFile string // its name, for messages
}

// Listen opens the address, after it has checked that the secret and the certificate can be read. The caller calls
// Serve.
func Listen(c Config, o Options) (*httpserver.Listener, error) {
	if err := c.Validate().Err(); err != nil {
		return nil, fmt.Errorf("webhook: %w", err)
	}
	if _, err := secret(o); err != nil {
		return nil, fmt.Errorf("webhook: %w", err)
	}
	var encryption *tls.Config
	if c.CertificateFile != "" {
		pair := &keyPair{certificate: c.CertificateFile, key: c.KeyFile, log: o.Log}
		if _, err := pair.get(nil); err != nil {
			return nil, fmt.Errorf("webhook: %w", err)
		}
		encryption = &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: pair.get, NextProtos: []string{"http/1.1"}}
	}
	address, err := httpserver.Address(c.Listen, usualPort)
	if err != nil {
		return nil, fmt.Errorf("webhook: listen %w", err)
	}
	socket, err := httpserver.Listen(address)
	if err != nil {
		return nil, fmt.Errorf("webhook: %w", err)
	}
	o.secretFile = c.SecretFile
	return newListener(socket, encryption, c.Provider, o), nil
}

func newListener(socket net.Listener, encryption *tls.Config, provider string, o Options) *httpserver.Listener {
	socket = netutil.LimitListener(socket, connections)
	if encryption != nil {
		socket = tls.NewListener(socket, encryption)
	}
	looks := newTrigger(o.Poll)
	l := httpserver.New("webhook", socket, newHandler(providers[provider], o, looks.request))
	l.Server.ReadTimeout = requestWait // the time for an answer is counted from the header; the handler sets it anew when it has read the body
	l.Server.ErrorLog, l.Background = log.New(debugLog{o.Log}, "", 0), looks.run
	return l
}
