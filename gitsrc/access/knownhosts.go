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

type hostKeys struct {
	callback   ssh.HostKeyCallback
	algorithms []string // never empty: that would mean any
	files      []string
}

func (a *Access) knownHosts(addr string) (*hostKeys, error) {
	files, err := a.knownHostsFiles()
	if err != nil {
		return nil, err
	}
	usable, hasDSAKeys, err := usableKnownHostsFiles(files)
	if err != nil {
		return nil, fmt.Errorf("read the known host keys: %w", err)
	}
	db, err := knownhosts.NewDB(usable...)
	if err != nil {
		return nil, fmt.Errorf("read the known host keys: %w", err)
	}
	keys := db.HostKeys(addr)
	h := &hostKeys{db.HostKeyCallback(), algorithmsOf(keys), files}
	switch {
	case len(usable) == 0 && hasDSAKeys:
		return nil, fmt.Errorf("the only keys in %s are of a type that is not safe any more; add the ed25519 key of %s", h, addr)
	case len(keys) == 0:
		// It will be refused, but its key can be shown.
		h.algorithms = []string{ssh.KeyAlgoED25519, ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521, ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256}
	}
	return h, nil
}

// algorithmsOf names what the server may prove itself with. Without it, a server that has several keys might show one of a type
// that is not in the files. A certificate's algorithm is that of the host's own key, whatever its authority's is. RSA with SHA-1
// is left out: its signatures can be forged.
func algorithmsOf(keys []knownhosts.PublicKey) (names []string) {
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

// knownHostsFiles returns the paths of the file that is configured, or of the system's. Nobody else may write to them.
func (a *Access) knownHostsFiles() (paths []string, err error) {
	names := a.hosts
	if a.config.KnownHostsFile != "" {
		names = []string{a.config.KnownHostsFile}
	}
	for _, name := range names {
		f, err := secretfile.OpenPublic(name)
		if errors.Is(err, fs.ErrNotExist) && a.config.KnownHostsFile == "" {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("known host keys: %w", err)
		}
		paths = append(paths, f.Name())
		_ = f.Close()
	}
	if len(paths) == 0 {
		return nil, fmt.Errorf("no host keys are known: there is no %s; put the server's key into %s, or name another file in source.auth.knownHostsFile",
			strings.Join(names, " and no "), names[0])
	}
	return paths, nil
}

// check is the callback, with what to do about its errors.
func (h *hostKeys) check(host string, remote net.Addr, key ssh.PublicKey) error {
	err := h.callback(host, remote, key)
	if err == nil {
		return nil
	}
	shows := fmt.Sprintf("%s shows the key %s %s", host, key.Type(), ssh.FingerprintSHA256(key))
	var known *xknownhosts.KeyError
	var revoked *xknownhosts.RevokedError
	switch {
	case errors.As(err, &revoked):
		return fmt.Errorf("%w: %s, which %s:%d revokes", err, shows, revoked.Revoked.Filename, revoked.Revoked.Line)
	case errors.As(err, &known) && len(known.Want) == 0:
		return fmt.Errorf("%w: %s; compare that with what the server's owner says, and add the key to %s", err, shows, h.files[0])
	case errors.As(err, &known):
		return fmt.Errorf("%w: %s, which is not the one in %s:%d: it was replaced, or somebody is in between", err, shows, known.Want[0].Filename, known.Want[0].Line)
	}
	return fmt.Errorf("%w: %s; see the @cert-authority and @revoked lines in %s", err, shows, h)
}

func (h *hostKeys) String() string { return strings.Join(h.files, " and ") }
