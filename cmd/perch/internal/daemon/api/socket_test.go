package api_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
)

const nobody = 65534

// This test program also plays the stranger: as another user it tries all sockets of a folder until its input ends.
func TestMain(m *testing.M) {
	if dir := os.Getenv("PERCH_TEST_STRANGER"); dir != "" {
		stranger(dir)
		os.Exit(0)
	}
	os.Exit(m.Run())
}

func stranger(dir string) {
	if err := syscall.Setgroups(nil); err != nil {
		panic(err)
	}
	if err := syscall.Setgid(nobody); err != nil {
		panic(err)
	}
	if err := syscall.Setuid(nobody); err != nil {
		panic(err)
	}
	ended := make(chan struct{})
	go func() { defer close(ended); bufio.NewReader(os.Stdin).ReadByte() }() //nolint:errcheck // until it ends
	fmt.Println("ready")
	opened, answered := 0, 0
	for done := false; !done; {
		select {
		case <-ended:
			done = true // after one more try
		default:
		}
		paths, _ := filepath.Glob(filepath.Join(dir, "*.sock"))
		hidden, _ := filepath.Glob(filepath.Join(dir, ".*", "*"))
		for _, path := range append(paths, hidden...) {
			connection, err := net.Dial("unix", path)
			if err != nil {
				continue
			}
			opened++
			fmt.Fprintf(connection, "GET /healthz HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
			if line, _ := bufio.NewReader(connection).ReadString('\n'); line != "" {
				answered++
			}
			connection.Close() //nolint:errcheck // a stranger's
		}
	}
	fmt.Printf("opened %d, answered %d\n", opened, answered)
}

// startStranger returns a func that says how often the stranger got through. It needs root.
func startStranger(t *testing.T, dir string) func() (opened, answered int) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root can start a process of another user")
	}
	command := exec.Command(os.Args[0])
	command.Env = append(os.Environ(), "PERCH_TEST_STRANGER="+dir)
	command.Stderr = os.Stderr
	in, err := command.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := command.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewReader(out)
	if line, err := lines.ReadString('\n'); line != "ready\n" {
		t.Fatalf("%q, %v", line, err)
	}
	return func() (opened, answered int) {
		in.Close() //nolint:errcheck // that ends it
		line, err := lines.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		if err := command.Wait(); err != nil {
			t.Fatal(err)
		}
		if _, err := fmt.Sscanf(line, "opened %d, answered %d", &opened, &answered); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		return opened, answered
	}
}

func TestTheSocketIsItsUsersAlone(t *testing.T) {
	s := newSite(t)
	s.path = filepath.Join(filepath.Dir(s.path), "new", "perch.sock")
	defer syscall.Umask(syscall.Umask(0)) // the loosest there is
	s.start()
	for path, want := range map[string]os.FileMode{s.path: os.ModeSocket | 0o600, filepath.Dir(s.path): os.ModeDir | 0o755} {
		if info, err := os.Lstat(path); err != nil || info.Mode() != want {
			t.Errorf("%s: %v, %v", path, info, err)
		}
	}
	if entries, err := os.ReadDir(filepath.Dir(s.path)); err != nil || len(entries) != 1 {
		t.Errorf("beside the socket: %v, %v", entries, err)
	}
	if _, err := api.NewClient(s.path).Sync(t.Context(), false); err != nil {
		t.Error(err)
	}
}

func TestAStrictUmaskDoesNotCloseTheFolder(t *testing.T) {
	s := newSite(t)
	s.path = filepath.Join(filepath.Dir(s.path), "new", "perch.sock")
	defer syscall.Umask(syscall.Umask(0o077))
	s.start()
	if info, err := os.Lstat(filepath.Dir(s.path)); err != nil || info.Mode().Perm() != 0o755 {
		t.Errorf("%v, %v", info, err)
	}
}

func TestAnotherUserCannotConnectWhileTheSocketIsMade(t *testing.T) {
	s := newSite(t)
	result := startStranger(t, filepath.Dir(s.path))
	defer syscall.Umask(syscall.Umask(0))
	for range 100 {
		s.start()
		s.stop()
	}
	if opened, answered := result(); opened+answered != 0 {
		t.Errorf("a stranger has opened the socket %d times, and was answered %d times", opened, answered)
	}
}

func TestAnotherUserIsRefusedWhateverTheSocketsMode(t *testing.T) {
	s := listen(t)
	if err := os.Chmod(s.path, 0o666); err != nil {
		t.Fatal(err)
	}
	opened, answered := startStranger(t, filepath.Dir(s.path))()
	if opened == 0 || answered != 0 {
		t.Errorf("opened %d, answered %d", opened, answered)
	}
	if _, err := api.NewClient(s.path).Sync(t.Context(), false); err != nil {
		t.Errorf("root is not answered any more: %v", err)
	}
	if log := s.log.String(); !strings.Contains(log, "user 65534") {
		t.Errorf("logged %s", log)
	}
}

func TestASocketOfADeadAgentIsReplaced(t *testing.T) {
	s := newSite(t)
	leaveStale(t, s.path)
	s.start()
	if _, err := api.NewClient(s.path).Sync(t.Context(), false); err != nil {
		t.Error(err)
	}
}

func TestASocketOfALivingAgentIsLeftAlone(t *testing.T) {
	s := listen(t)
	if server, err := api.Listen(s.options()); server != nil || err == nil || !strings.Contains(err.Error(), "another agent is listening at "+s.path) {
		t.Errorf("%v, %v", server, err)
	}
	if _, err := api.NewClient(s.path).Sync(t.Context(), false); err != nil {
		t.Errorf("the living agent does not answer any more: %v", err)
	}
}

func TestAStopRemovesNoOthersSocket(t *testing.T) {
	s := newSite(t)
	server, err := api.Listen(s.options())
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(s.path); err != nil {
		t.Fatal(err)
	}
	leaveStale(t, s.path)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { server.Serve(ctx) }) //nolint:errcheck // the socket tells
	cancel()
	running.Wait()
	if _, err := os.Lstat(s.path); err != nil {
		t.Errorf("another one's socket was removed: %v", err)
	}
}

func TestWhereNoSocketIsMade(t *testing.T) {
	for _, c := range []struct {
		name    string
		prepare func(dir string) (path string)
		want    string
	}{
		{"a file is there", func(dir string) string {
			os.WriteFile(dir+"/perch.sock", nil, 0o600) //nolint:errcheck // the test tells
			return dir + "/perch.sock"
		}, "is not a socket"},
		{"a link is there", func(dir string) string {
			os.Symlink("elsewhere", dir+"/perch.sock") //nolint:errcheck // the test tells
			return dir + "/perch.sock"
		}, "is not a socket"},
		{"others write to the folder", func(dir string) string {
			os.Chmod(dir, 0o777) //nolint:errcheck // the test tells
			return dir + "/perch.sock"
		}, "is writable by other users"},
		{"a group writes to the folder", func(dir string) string {
			os.Chmod(dir, 0o775) //nolint:errcheck // the test tells
			return dir + "/perch.sock"
		}, "is writable by other users"},
		{"the folder is a link", func(dir string) string {
			os.Symlink(dir, dir+"/link") //nolint:errcheck // the test tells
			return dir + "/link/perch.sock"
		}, "is not a directory"},
		{"the folder is a file", func(dir string) string {
			os.WriteFile(dir+"/file", nil, 0o600) //nolint:errcheck // the test tells
			return dir + "/file/perch.sock"
		}, "is not a directory"},
		{"a relative path", func(string) string { return "perch.sock" }, "absolute"},
		{"a long path", func(dir string) string {
			return dir + "/" + strings.Repeat("x", 60) + "/" + strings.Repeat("y", 60) + "/s"
		}, "exceeds"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSite(t)
			s.path = c.prepare(filepath.Dir(s.path))
			if server, err := api.Listen(s.options()); server != nil || err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, %v", server, err)
			}
		})
	}
}

func TestAFolderOfAnotherUserIsRefused(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give a folder away")
	}
	s := newSite(t)
	if err := os.Chown(filepath.Dir(s.path), nobody, nobody); err != nil {
		t.Fatal(err)
	}
	if server, err := api.Listen(s.options()); server != nil || err == nil || !strings.Contains(err.Error(), "is writable by other users") {
		t.Errorf("%v, %v", server, err)
	}
}
