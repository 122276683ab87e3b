// Package minio runs a real S3 server on loopback, behind a proxy that can fail.
package minio

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/node"
)

// These are the bucket that every server has, and the credentials of its administrator.
const (
	Bucket      = "backups"
	AccessKeyID = "test-admin"
	SecretKey   = "test-admin-secret"
)

// Server is a running MinIO.
type Server struct {
	// Address is the host and port of the S3 endpoint.
	Address string

	bin, dir string
}

// Start starts a server with an empty Bucket for the time of a test.
func Start(t testing.TB) *Server {
	t.Helper()
	programs, err := built.MinIO()
	port, portErr := node.FreePort()
	if err := errors.Join(err, portErr); err != nil {
		t.Fatal(err)
	}
	s := &Server{Address: fmt.Sprintf("127.0.0.1:%d", port), bin: filepath.Join(programs, "bin"), dir: t.TempDir()}
	server := exec.CommandContext(t.Context(), filepath.Join(s.bin, "minio"), "server", "--address", s.Address, filepath.Join(s.dir, "data"))
	server.Env = []string{"HOME=" + s.dir, "MINIO_ROOT_USER=" + AccessKeyID, "MINIO_ROOT_PASSWORD=" + SecretKey, "MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CI_CD=on"}
	agenttest.Start(t, server)
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		out, err := s.runClient(t, "mb", "--ignore-existing", "s3/"+Bucket)
		if err == nil {
			return s
		}
		if time.Now().After(deadline) {
			t.Fatalf("create a bucket: %v\n%s", err, out)
		}
	}
}

func (s *Server) runClient(t testing.TB, args ...string) (string, error) {
	client := exec.CommandContext(t.Context(), filepath.Join(s.bin, "mc"), args...)
	client.Env = []string{"HOME=" + s.dir, "PATH=" + os.Getenv("PATH"), "MC_UPDATE=off", fmt.Sprintf("MC_HOST_s3=http://%s:%s@%s", AccessKeyID, SecretKey, s.Address)}
	out, err := client.CombinedOutput()
	return string(out), err
}

// Client runs MinIO's own client, in which the server is called "s3", and returns its output.
func (s *Server) Client(t testing.TB, args ...string) string {
	t.Helper()
	out, err := s.runClient(t, args...)
	if err != nil {
		t.Fatalf("mc %q: %v\n%s", args, err, out)
	}
	return out
}

// List returns the keys in the Bucket.
func (s *Server) List(t testing.TB) []string {
	t.Helper()
	return strings.Fields(strings.ReplaceAll(s.Client(t, "find", "s3/"+Bucket), "s3/"+Bucket+"/", ""))
}

// Fault is the behavior of a Proxy.
type Fault int32

// These are the faults. Those of uploads affect a connection once it has sent more than any other request does.
const (
	None Fault = iota
	Unreachable
	StallUploads
	CorruptUploads
)

// uploadBytes is more than the size of a request without a body.
const uploadBytes = 4 << 10

// Proxy forwards connections to a Server.
type Proxy struct {
	fault   atomic.Int32
	stalled atomic.Int32
}

// SetFault changes the behavior of the proxy.
func (p *Proxy) SetFault(fault Fault) { p.fault.Store(int32(fault)) }

// HasStalledUpload reports whether an upload has been stalled.
func (p *Proxy) HasStalledUpload() bool { return p.stalled.Load() > 0 }

// Serve forwards the connections of a listener to the server, until the test ends.
func (s *Server) Serve(t testing.TB, listener net.Listener) *Proxy {
	p := &Proxy{}
	var connections sync.WaitGroup
	connections.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			connections.Go(func() { p.forward(t, client, s.Address) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		connections.Wait()
	})
	return p
}

func (p *Proxy) forward(t testing.TB, client net.Conn, address string) {
	defer client.Close() //nolint:errcheck // The peers notice any lost data.
	fault := Fault(p.fault.Load())
	if fault == Unreachable {
		return
	}
	server, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", address)
	if err != nil {
		return
	}
	var responses sync.WaitGroup
	defer responses.Wait()
	defer server.Close() //nolint:errcheck // The peers notice any lost data.
	responses.Go(func() {
		_, _ = io.Copy(client, server)
		_ = client.Close()
	})
	if _, err := io.CopyN(server, client, uploadBytes); err != nil {
		return
	}
	switch fault {
	case StallUploads:
		p.stalled.Add(1)
		_, _ = io.Copy(io.Discard, client) // The server gets no more, and the client no response.
		return
	case CorruptUploads:
		next := make([]byte, 1)
		_, _ = io.ReadFull(client, next)
		_, _ = server.Write([]byte{^next[0]})
	case None, Unreachable:
	}
	_, _ = io.Copy(server, client)
}
