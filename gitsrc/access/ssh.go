package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"github.com/perch-gitops/perch/internal/secretfile"
)

// SSHConfig returns the client configuration for a connection to addr (host:port). The login name is user, the
// configured username or "git", in that order. The key is read from SSHKeyFile or, if that is not set, provided by the
// agent at $SSH_AUTH_SOCK. Hosts that are not in a known_hosts file are rejected; there is no trust on first use. The
// returned done function is never nil and must be called once the connection attempt has finished.
func (a *Access) SSHConfig(ctx context.Context, user, addr string) (cfg *ssh.ClientConfig, done func(), err error) {
	done = func() {}
	hosts, err := a.newHostKeyVerifier(addr)
	if err != nil {
		return nil, done, err
	}
	var method ssh.AuthMethod
	if a.config.SSHKeyFile != "" {
		method, err = a.loadSSHKey()
	} else {
		method, done, err = connectSSHAgent(ctx)
	}
	return &ssh.ClientConfig{
		User:              cmp.Or(user, a.config.Username, "git"),
		Auth:              []ssh.AuthMethod{method},
		HostKeyCallback:   hosts.verify,
		HostKeyAlgorithms: hosts.algorithms,
		Timeout:           a.timeout,
	}, done, err
}

func (a *Access) loadSSHKey() (ssh.AuthMethod, error) {
	name := a.config.SSHKeyFile
	data, err := secretfile.Read(name)
	if err != nil {
		return nil, fmt.Errorf("source.auth.sshKeyFile: %w", err)
	}
	signer, err := ssh.ParsePrivateKey(data)
	switch {
	case err == nil:
		return ssh.PublicKeys(signer), nil
	case !errors.As(err, new(*ssh.PassphraseMissingError)):
		return nil, fmt.Errorf("source.auth.sshKeyFile: secret file %q: failed to parse private key: %w", name, err)
	case a.config.SSHPassphraseFile == "":
		return nil, fmt.Errorf("source.auth.sshKeyFile: secret file %q: key is protected by a passphrase; "+
			"set source.auth.sshPassphraseFile", name)
	}
	passphrase, err := a.readPassword(fileField{"sshPassphraseFile", a.config.SSHPassphraseFile})
	if err != nil {
		return nil, err
	}
	a.secrets.add("", passphrase)
	if signer, err = ssh.ParsePrivateKeyWithPassphrase(data, []byte(passphrase)); err != nil {
		err = fmt.Errorf("source.auth.sshPassphraseFile: secret file %q: incorrect passphrase for %q", a.config.SSHPassphraseFile, name)
		return nil, secretfile.WithWhitespaceHint(err, a.config.SSHPassphraseFile)
	}
	return ssh.PublicKeys(signer), nil
}

// connectSSHAgent returns an authentication method that uses the SSH agent. The connection is closed when done is
// called or ctx is done, because an agent may block on user input or hang.
func connectSSHAgent(ctx context.Context) (_ ssh.AuthMethod, done func(), _ error) {
	socket := os.Getenv("SSH_AUTH_SOCK")
	if socket == "" {
		return nil, func() {}, errors.New("no SSH credentials: neither source.auth.sshKeyFile nor SSH_AUTH_SOCK is set")
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, func() {}, fmt.Errorf("connect to SSH agent: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	return ssh.PublicKeysCallback(agent.NewClient(conn).Signers), func() { stop(); _ = conn.Close() }, nil
}
