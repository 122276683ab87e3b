package remote_test

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

func TestSSHTellsWhatIsWrong(t *testing.T) {
	d := startSSHD(t, 2)
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	ctx := context.Background()

	_, err := d.server(t, "/nowhere/it's.git").Refs(ctx, "")
	errorSays(t, err, "remote error: ", "/nowhere/it's.git", "does not appear to be a git repository")

	other, private := gittest.NewKey(t)
	stranger := *d
	stranger.HostKey = other.PublicKey()
	_, err = stranger.server(t, r.Dir).Refs(ctx, "")
	errorSays(t, err, "host key mismatch")

	nobody := *d
	nobody.ClientKey = private
	_, err = nobody.server(t, r.Dir).Refs(ctx, "")
	errorSays(t, err, "authentication failed for server ", ": check source.auth")

	locked := errors.New("the key file is locked")
	s := d.server(t, r.Dir, func(o *remote.Options) {
		o.SSH = func(context.Context, string, string) (*ssh.ClientConfig, func(), error) { return nil, nil, locked }
	})
	if _, err := s.Refs(ctx, ""); !errors.Is(err, locked) {
		t.Errorf("the error is %v", err)
	}
}

// OpenSSH before 7.2 and MINA before 2.3, which older Gerrit has, prove themselves by SHA-1 alone. So does a new sshd that is told to.
func TestAServerThatIsTooOldToBeSafe(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	block, err := ssh.MarshalPrivateKey(key, "")
	if err != nil {
		t.Fatal(err)
	}
	host := filepath.Join(t.TempDir(), "host")
	if err := os.WriteFile(host, pem.EncodeToMemory(block), 0o600); err != nil {
		t.Fatal(err)
	}
	ed25519, rsaKnown := []string{ssh.KeyAlgoED25519}, []string{ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256} // by what known_hosts has
	for _, c := range []struct {
		server string
		known  []string
		says   string
	}{
		{"HostKeyAlgorithms ssh-rsa", rsaKnown, "give it an ed25519 host key"},
		{"HostKeyAlgorithms ssh-rsa", ed25519, "give it an ed25519 host key"},
		{"KexAlgorithms diffie-hellman-group1-sha1", rsaKnown, "upgrade it"},
		{"HostKeyAlgorithms rsa-sha2-256", ed25519, "known_hosts has no key of a type that the server offers"},
	} {
		old := gittest.ServeSSH(t, "HostKey "+host+"\nAuthorizedKeysFile none\n"+c.server+"\n")
		s := remote.New(parse(t, old.URL("/fleet")), remote.Options{SSH: func(context.Context, string, string) (*ssh.ClientConfig, func(), error) {
			return &ssh.ClientConfig{HostKeyCallback: ssh.InsecureIgnoreHostKey(), HostKeyAlgorithms: c.known}, func() {}, nil
		}})
		t.Cleanup(s.Close)
		_, err := s.Refs(t.Context(), "")
		errorSays(t, err, "no common algorithm", c.says)
	}
}

func TestAPathIsQuotedForTheServersShell(t *testing.T) {
	d := startSSHD(t, 2)
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	odd := filepath.Join(filepath.Dir(r.Dir), "it's $HOME!; exit `1`")
	if err := os.Rename(r.Dir, odd); err != nil {
		t.Fatal(err)
	}
	a := d.URL(filepath.Dir(odd)) + "/it's%20$HOME!;%20exit%20%601%60"
	s := remote.New(parse(t, a), remote.Options{SSH: d.config, MaxRefListBytes: 1 << 20})
	defer s.Close()
	wantRefs(t, list(t, s, "refs/heads/"), "refs/heads/main")
}

func TestAConnectionThatWasKilledBetweenPollsIsReplaced(t *testing.T) {
	r := gittest.New(t)
	want := commit(r, "a.yaml", "one\n")
	for _, version := range []int{2, 0} {
		d := startSSHD(t, version)
		asked := 0
		s := d.server(t, r.Dir, func(o *remote.Options) {
			o.SSH = func(ctx context.Context, user, addr string) (*ssh.ClientConfig, func(), error) {
				asked++
				return d.config(ctx, user, addr)
			}
		})
		list(t, s, "refs/heads/")
		d.KillConnections()
		list(t, s, "refs/heads/")
		d.KillConnections()
		if _, err := fetchPack(s, want); err != nil {
			t.Error(err)
		}
		if asked != 3 {
			t.Errorf("version %d: %d connections were made, want 3", version, asked)
		}
	}
}

// A firewall that forgot a connection drops all that comes through it.
func TestAConnectionThatWentSilentBetweenPollsIsReplaced(t *testing.T) {
	defer remote.BePatient(time.Second)()
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	d := startSSHD(t, 2)
	var silent atomic.Bool
	var conns atomic.Int64
	behind := *d
	behind.Addr = gittest.Listen(t, func(conn net.Conn) {
		first := conns.Add(1) == 1
		real, err := net.Dial("tcp", d.Addr)
		if err != nil {
			return
		}
		defer real.Close()
		go func() { _, _ = io.Copy(conn, real); conn.Close() }()
		for b := make([]byte, 4096); ; {
			n, err := conn.Read(b)
			if err != nil {
				return
			}
			if first && silent.Load() {
				continue
			}
			if _, err := real.Write(b[:n]); err != nil {
				return
			}
		}
	})
	s := behind.server(t, r.Dir)
	list(t, s, "refs/heads/")
	silent.Store(true)
	wantRefs(t, list(t, s, "refs/heads/"), "refs/heads/main")
	if n := conns.Load(); n != 2 {
		t.Errorf("%d connections were made, want 2", n)
	}
}

func TestASessionThatDoesNotEndCostsTheConnectionAndNotTheAnswer(t *testing.T) {
	defer remote.BePatient(time.Second)()
	var sessions atomic.Int64
	d := startScript(t, func(c ssh.Channel) {
		sessions.Add(1)
		speaks(greeting2, listOfOne, "", nil)(c)
		<-t.Context().Done()
	})
	asked := 0
	s := d.server(t, "/fleet", func(o *remote.Options) {
		o.SSH = func(ctx context.Context, user, addr string) (*ssh.ClientConfig, func(), error) {
			asked++
			return d.config(ctx, user, addr)
		}
	})
	for range 2 {
		wantRefs(t, list(t, s, "refs/heads/"), "refs/heads/main")
	}
	if asked != 2 {
		t.Errorf("%d connections were made, want 2", asked)
	}
}

func TestNothingIsLeftAfterClose(t *testing.T) {
	r := gittest.New(t)
	want := commit(r, "a.yaml", "one\n")
	web, _ := serve(t, r.Backend(2))
	files := func() int {
		open, err := os.ReadDir("/proc/self/fd")
		if err != nil {
			t.Fatal(err)
		}
		return len(open)
	}
	goroutines, before := runtime.NumGoroutine(), files()
	t.Run("polls", func(t *testing.T) {
		for _, version := range []int{2, 0} {
			d := startSSHD(t, version)
			for _, s := range []*remote.Server{client(t, web+"/fleet/.git"), d.server(t, r.Dir)} {
				none, kept := runtime.NumGoroutine(), 0
				for i := range 5 {
					list(t, s, "refs/heads/")
					if _, err := fetchPack(s, want); err != nil {
						t.Fatal(err)
					}
					if i == 0 {
						time.Sleep(50 * time.Millisecond) // for what is on its way out
						kept = runtime.NumGoroutine()
					}
				}
				testutil.AssertNoGoroutineLeak(t, kept) // one connection is kept, and not one for each poll
				s.Close()
				testutil.AssertNoGoroutineLeak(t, none) // while the servers still run
			}
		}
	})
	testutil.AssertNoGoroutineLeak(t, goroutines)
	for range 3000 {
		if files() <= before {
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
	t.Errorf("%d open files became %d", before, files())
}
