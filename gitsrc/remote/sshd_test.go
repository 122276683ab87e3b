package remote_test

import (
	"context"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// sshd is an SSH server with one client, who is us.
type sshd struct{ gittest.SSHD }

func startSSHD(t testing.TB, version int) *sshd { return &sshd{*gittest.StartSSHD(t, version)} }

func (d *sshd) config(_ context.Context, user, _ string) (*ssh.ClientConfig, func(), error) {
	signer, err := ssh.NewSignerFromKey(d.ClientKey)
	return &ssh.ClientConfig{
		User: user, Auth: []ssh.AuthMethod{ssh.PublicKeys(signer)},
		HostKeyCallback: ssh.FixedHostKey(d.HostKey), HostKeyAlgorithms: []string{ssh.KeyAlgoED25519},
	}, func() {}, err
}

// server makes a Server of the repository in dir, which is closed with the test.
func (d *sshd) server(t testing.TB, dir string, change ...func(*remote.Options)) *remote.Server {
	t.Helper()
	o := remote.Options{SSH: d.config, MaxRefListBytes: 16 << 20, MaxPackBytes: 256 << 20}
	for _, f := range change {
		f(&o)
	}
	s := remote.New(parse(t, d.URL(dir)), o)
	t.Cleanup(s.Close)
	return s
}
