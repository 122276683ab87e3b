package access

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strings"

	"github.com/skeema/knownhosts"
	"golang.org/x/crypto/ssh"
	xknownhosts "golang.org/x/crypto/ssh/knownhosts"

	"github.com/perch-gitops/perch/internal/secretfile"
)

// hostKeyVerifier verifies the host key of a server against known_hosts files.
type hostKeyVerifier struct {
	callback ssh.HostKeyCallback
	// algorithms is never empty, because an empty list would allow any algorithm.
	algorithms []string
	files      []string
}

func (a *Access) newHostKeyVerifier(addr string) (*hostKeyVerifier, error) {
	files, err := a.knownHostsFiles()
	if err != nil {
		return nil, err
	}
	usable, hasDSAKeys, err := usableKnownHostsFiles(files)
	if err != nil {
		return nil, fmt.Errorf("read known hosts: %w%s", err, describeByteOrderMark(files))
	}
	db, err := knownhosts.NewDB(usable...)
	if err != nil {
		return nil, fmt.Errorf("read known hosts: %w", err)
	}
	keys := db.HostKeys(addr)
	h := &hostKeyVerifier{db.HostKeyCallback(), hostKeyAlgorithms(keys), files}
	switch {
	case len(usable) == 0 && hasDSAKeys:
		return nil, fmt.Errorf("all keys in %s are of an insecure type; add the ed25519 key of %s", h, addr)
	case len(keys) == 0:
		// The host will be rejected, but completing the key exchange allows the error to show its key.
		h.algorithms = []string{
			ssh.KeyAlgoED25519,
			ssh.KeyAlgoECDSA256,
			ssh.KeyAlgoECDSA384,
			ssh.KeyAlgoECDSA521,
			ssh.KeyAlgoRSASHA512,
			ssh.KeyAlgoRSASHA256,
		}
	}
	return h, nil
}

// hostKeyAlgorithms returns the host key algorithms to negotiate for the known keys. Without this restriction, a server
// with several keys might present one of a type that is not in the files. The algorithm of a certificate depends on the
// host's key, not on the CA's, so all certificate algorithms are allowed. RSA with SHA-1 is excluded because its
// signatures can be forged.
func hostKeyAlgorithms(keys []knownhosts.PublicKey) (names []string) {
	if slices.ContainsFunc(keys, func(k knownhosts.PublicKey) bool { return k.Cert }) {
		names = append(names, ssh.CertAlgoED25519v01, ssh.CertAlgoECDSA256v01, ssh.CertAlgoECDSA384v01, ssh.CertAlgoECDSA521v01,
			ssh.CertAlgoRSASHA512v01, ssh.CertAlgoRSASHA256v01)
	}
	for _, key := range keys {
		algorithms := []string{key.Type()}
		switch {
		case key.Cert:
			continue
		case key.Type() == ssh.KeyAlgoRSA:
			algorithms = []string{ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256}
		}
		if !slices.Contains(names, algorithms[0]) {
			names = append(names, algorithms...)
		}
	}
	return names
}

// knownHostsFiles returns the path of the configured known_hosts file, or the paths of the default files that exist.
// The files must not be writable by other users.
func (a *Access) knownHostsFiles() (paths []string, err error) {
	names := a.defaultKnownHosts
	if a.config.KnownHostsFile != "" {
		names = []string{a.config.KnownHostsFile}
	}
	for _, name := range names {
		f, err := secretfile.OpenPublic(name)
		if errors.Is(err, fs.ErrNotExist) && a.config.KnownHostsFile == "" {
			continue
		}
		if err != nil && a.config.KnownHostsFile != "" {
			return nil, fmt.Errorf("source.auth.knownHostsFile: open known hosts: %w", err)
		}
		if err != nil {
			return nil, fmt.Errorf("open known hosts: %w", err)
		}
		paths = append(paths, f.Name())
		_ = f.Close()
	}
	if len(paths) == 0 {
		return nil, fmt.Errorf("no known_hosts file found (tried %s); add the server's host key to %s, or set source.auth.knownHostsFile",
			strings.Join(names, " and "), names[0])
	}
	return paths, nil
}

// verify is an ssh.HostKeyCallback that adds remediation hints to verification errors.
func (h *hostKeyVerifier) verify(host string, remote net.Addr, key ssh.PublicKey) error {
	err := h.callback(host, remote, key)
	if err == nil {
		return nil
	}
	presented := fmt.Sprintf("%s presented host key %s %s", host, key.Type(), ssh.FingerprintSHA256(key))
	var keyErr *xknownhosts.KeyError
	var revokedErr *xknownhosts.RevokedError
	switch {
	case errors.As(err, &revokedErr):
		return fmt.Errorf("%w: %s, which %s:%d lists as revoked", err, presented, revokedErr.Revoked.Filename, revokedErr.Revoked.Line)
	case errors.As(err, &keyErr) && len(keyErr.Want) == 0:
		return fmt.Errorf("%w: %s; verify the fingerprint with the server's administrator and add the key to %s%s",
			err, presented, h.files[0], describeByteOrderMark(h.files))
	case errors.As(err, &keyErr):
		return fmt.Errorf("%w: %s, which does not match %s:%d; the key has changed or the connection is being intercepted",
			err, presented, keyErr.Want[0].Filename, keyErr.Want[0].Line)
	}
	return fmt.Errorf("%w: %s; see the @cert-authority and @revoked lines in %s", err, presented, h)
}

func (h *hostKeyVerifier) String() string { return strings.Join(h.files, " and ") }
