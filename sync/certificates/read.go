package certificates

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// The bounds of what is read. A control plane names some fifteen files, and a system's bundle of authorities has 250 KB.
const (
	mostFiles = 100
	mostBytes = 1 << 20
)

// source is who names a file.
type source struct {
	by    string
	host  func(file string) (string, error) // where it lies on the host
	named bool                              // as a certificate, and not only as a file
}

// reader collects what it finds. It reads no file twice.
type reader struct {
	found []Certificate
	seen  map[string]bool
}

// read adds the certificate of a file, if it is there and has one.
func (r *reader) read(from source, file string) {
	path, err := from.host(file)
	if err != nil || r.seen[path] || len(r.seen) == mostFiles { // an error: it is not the host's
		return
	}
	r.seen[path] = true
	text, err := content(path)
	if isKubeconfig(text) {
		var beside string
		if text, beside, err = ofUser(text); beside != "" {
			if !filepath.IsAbs(beside) { // as client-go resolves it
				beside = filepath.Join(filepath.Dir(file), beside)
			}
			r.read(from, beside)
		}
	}
	if text == nil && err == nil {
		return
	}
	c := Certificate{File: path, UsedBy: from.by}
	if err == nil {
		err = c.decode(text)
	}
	if !from.named && (err != nil || c.Authority) { // a log, or a bundle that nobody here asks
		return
	}
	if err != nil {
		c.Problem = sanitize.Message(err.Error(), 500)
	}
	r.found = append(r.found, c)
}

// content returns nil for what is no file: a flag may name a folder, and a Pod mount a socket.
func content(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && !info.Mode().IsRegular():
		return nil, nil
	case err != nil:
		return nil, err
	case info.Size() > mostBytes:
		return nil, fmt.Errorf("it is larger than %d bytes", mostBytes)
	}
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // does not block if it is a FIFO by now
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // only read
	return io.ReadAll(io.LimitReader(file, mostBytes))
}

// decode reads PEM as those do who use it. The first certificate of a chain is its owner's. Of authorities one is enough, so a file of them is good
// until the last one ends: while an authority is replaced, the old one is in it, too.
func (c *Certificate) decode(text []byte) error {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		found, err := x509.ParseCertificate(block.Bytes)
		first := c.Ends.IsZero()
		switch {
		case err != nil && first:
			return fmt.Errorf("its first certificate cannot be read: %w", err)
		case err != nil: // a bundle may have some that Go does not like
			continue
		case first || found.NotAfter.After(c.Ends):
			c.Ends, c.RenewBy = found.NotAfter, renewBy(found)
		}
		if c.Authority = found.IsCA || c.Authority; !c.Authority {
			return nil
		}
	}
	if c.Ends.IsZero() {
		return errors.New("it holds no certificate")
	}
	return nil
}

// early is how long before its end a certificate is to be renewed: a maintenance window that comes once a month falls into that time. kubeadm's are good
// for a year. What a program renews by itself lives shorter, and is renewed before its last tenth: the kubelet's when 70 to 90 % of it are over
// (k8s.io/client-go/util/certificate, nextRotationDeadline).
const early = 30 * 24 * time.Hour

func renewBy(c *x509.Certificate) time.Time {
	return c.NotAfter.Add(-min(early, c.NotAfter.Sub(c.NotBefore)/10))
}

// kubeconfig is what says in one which certificate is used (k8s.io/client-go/tools/clientcmd/api/v1).
type kubeconfig struct {
	Current  string `json:"current-context"`
	Contexts []struct {
		Name    string `json:"name"`
		Context struct {
			User string `json:"user"`
		} `json:"context"`
	} `json:"contexts"`
	Users []struct {
		Name string `json:"name"`
		User struct {
			File string `json:"client-certificate"`
			Data []byte `json:"client-certificate-data"`
		} `json:"user"`
	} `json:"users"`
}

func isKubeconfig(text []byte) bool {
	return bytes.Contains(text, []byte("clusters")) && !bytes.Contains(text, []byte("-----BEGIN"))
}

// ofUser returns the certificate of a kubeconfig's current user, or the file that has it. One with a token has neither.
func ofUser(text []byte) (certificate []byte, beside string, err error) {
	var config kubeconfig
	if yaml.Unmarshal(text, &config) != nil { // whose words may quote a key
		return nil, "", errors.New("it is no kubeconfig that can be read")
	}
	for _, context := range config.Contexts {
		for _, user := range config.Users {
			switch {
			case context.Name != config.Current || user.Name != context.Context.User:
			case user.User.Data != nil:
				return user.User.Data, "", nil
			default:
				return nil, user.User.File, nil
			}
		}
	}
	return nil, "", nil
}
