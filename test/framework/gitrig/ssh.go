package gitrig

import (
	"io"
	"net"
	"sync"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// ServeSSH serves a repository with OpenSSH's server, behind a relay that counts. The environment lets git in, and names the
// folder of what lets perch in.
func ServeSSH(t testing.TB, r *gittest.Repo) (url string, wire *gittest.TrafficCounter, environment []string) {
	t.Helper()
	d, wire := gittest.StartSSHD(t, 2), &gittest.TrafficCounter{}
	to := d.Addr
	d.Addr = gittest.Listen(t, func(client net.Conn) { pass(wire.Count(client), to) })
	dir := d.WriteClientFiles(t)
	return d.URL(r.Dir), wire, []string{
		"SSH_FILES=" + dir,
		"GIT_SSH_COMMAND=ssh -F none -o BatchMode=yes -o IdentityAgent=none -o IdentitiesOnly=yes -i " + dir + "/key" +
			" -o StrictHostKeyChecking=yes -o GlobalKnownHostsFile=none -o UserKnownHostsFile=" + dir + "/known_hosts",
	}
}

// pass carries one connection, until both ends have said all.
func pass(client net.Conn, to string) {
	defer client.Close()
	server, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	defer server.Close()
	var up sync.WaitGroup
	up.Go(func() {
		_, _ = io.Copy(server, client)
		_ = server.(*net.TCPConn).CloseWrite()
	})
	_, _ = io.Copy(client, server)
	client.Close() // the server is gone: whatever the client still says, nobody hears it
	up.Wait()
}
