package gitsrc_test

import (
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// sshAuth is the access of the one client that a server knows.
func sshAuth(t testing.TB, d *gittest.SSHD) access.Config {
	t.Helper()
	dir := d.WriteClientFiles(t)
	return access.Config{SSHKeyFile: dir + "/key", KnownHostsFile: dir + "/known_hosts"}
}

func TestSSHTellsWhatIsWrong(t *testing.T) {
	d := gittest.StartSSHD(t, 0)
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")

	s, _ := source(t, d.URL("/nowhere/it's.git"), func(c *gitsrc.Config) { c.Auth = sshAuth(t, d) })
	fetchError(t, s, "/nowhere/it's.git", "does not appear to be a git repository")

	other := *d
	stranger, _ := gittest.NewKey(t)
	other.HostKey = stranger.PublicKey()
	s, _ = source(t, d.URL(r.Dir), func(c *gitsrc.Config) { c.Auth = sshAuth(t, &other) })
	fetchError(t, s, "key mismatch")

	// A key that was replaced on disk while the service runs is still the old one among its credentials.
	old := *d
	_, old.ClientKey = gittest.NewKey(t)
	auth := sshAuth(t, &old)
	t.Setenv("CREDENTIALS_DIRECTORY", filepath.Dir(auth.SSHKeyFile))
	auth.SSHKeyFile = "key"
	s, _ = source(t, d.URL(r.Dir), func(c *gitsrc.Config) { c.Auth = auth })
	fetchError(t, s, "authentication failed", "credential key only when perch starts: run systemctl restart perch")
}
