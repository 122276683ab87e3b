package kubelet

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// The test's own program is the kubelet here: it listens at healthz, and says a version when it is asked for one.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "--version" {
		if len(os.Environ()) > 0 {
			fmt.Println("what is run as root gets nobody's environment")
			os.Exit(1)
		}
		fmt.Println("Kubernetes v1.36.4")
		os.Exit(0)
	}
	os.Exit(m.Run())
}

func TestTheKubeletsVersionIsAskedOfItsProgramOnceInItsLife(t *testing.T) {
	n := newTestClient(t, nil, Config{})
	for range 2 {
		if version, err := askVersion(t, n); err != nil || version != "v1.36.4" {
			t.Fatalf("%q, %v", version, err)
		}
	}
	self, err := n.FindProcess()
	if err != nil || self.PID != os.Getpid() || self.StartTime == 0 || len(self.BootID) != 36 {
		t.Errorf("%+v, %v", self, err)
	}
	if first, err := identifyProcess(1); err != nil || first.StartTime >= self.StartTime || first.BootID != self.BootID {
		t.Errorf("%+v started before %+v, %v", first, self, err)
	}
	n.version.value = "remembered"
	if version, err := n.Version(t.Context()); err != nil || version != "remembered" {
		t.Errorf("%q, %v: its program was run again", version, err)
	}
	n.version.process.StartTime-- // an earlier process of that number
	if version, err := askVersion(t, n); err != nil || version != "v1.36.4" {
		t.Errorf("%q, %v", version, err)
	}
}

// Right after a boot the agent may come across a kubelet that has its name already, and no arguments yet.
func TestAProcessWithoutACommandLineSaysNothing(t *testing.T) {
	command := exec.Command("sh")
	command.Args = []string{""}
	stdin, err := command.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	defer command.Wait() //nolint:errcheck // it ends as its input does
	defer stdin.Close()  //nolint:errcheck // nothing is written
	if found, err := readInstance(command.Process.Pid); err == nil {
		t.Errorf("it is taken for a kubelet without flags: %+v", found)
	}
}

// askVersion asks again while the machine is too busy for an answer in time.
func askVersion(t *testing.T, n *Client) (version string, err error) {
	t.Helper()
	for range 10 {
		if version, err = n.Version(t.Context()); !errors.Is(err, context.DeadlineExceeded) {
			break
		}
	}
	return version, err
}

func TestNobodyListensNobodyIsFound(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	server.Close()
	if found, err := findListener(server.URL); err == nil || !strings.Contains(err.Error(), "no process") {
		t.Errorf("%+v, %v", found, err)
	}
	if _, err := findListener("http://127.0.0.1/healthz"); err == nil || !strings.Contains(err.Error(), "has no port") {
		t.Errorf("%v", err)
	}
}

func TestWhichSocketIsWhere(t *testing.T) {
	for _, c := range []struct {
		name, local, host string
		port              uint16
		want              bool
	}{
		{"loopback", "0100007F:2808", "127.0.0.1", 10248, true},
		{"by its name", "0100007F:2808", "localhost", 10248, true},
		{"every address", "00000000:2808", "127.0.0.1", 10248, true},
		{"every address, IPv6", "00000000000000000000000000000000:2808", "127.0.0.1", 10248, true},
		{"loopback, IPv6", "00000000000000000000000001000000:2808", "::1", 10248, true},
		{"IPv4 in IPv6", "0000000000000000FFFF00000100007F:2808", "127.0.0.1", 10248, true},
		{"another port", "0100007F:2809", "127.0.0.1", 10248, false},
		{"another address", "0200007F:2808", "127.0.0.1", 10248, false},
		{"another address is not localhost", "010200C0:2808", "localhost", 10248, false},
		{"no address", "x", "127.0.0.1", 10248, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := matchesAddress(c.local, c.host, c.port); got != c.want {
				t.Errorf("got %v", got)
			}
		})
	}
}

func TestAnotherUsersProgramIsNotRun(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can start a process of another user")
	}
	stranger := exec.Command("setpriv", "--reuid=65534", "--clear-groups", "sleep", "60")
	if err := stranger.Start(); err != nil {
		t.Fatal(err) // setpriv is util-linux's, which every Debian has
	}
	defer stranger.Wait()         //nolint:errcheck // killed
	defer stranger.Process.Kill() //nolint:errcheck // it may have ended
	becomes(t, stranger.Process.Pid, "sleep")
	identity, err := identifyProcess(stranger.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := queryVersion(t.Context(), identity); err == nil || !strings.Contains(err.Error(), "belongs to another user") {
		t.Errorf("%v", err)
	}
}

func TestAContainersProgramIsNotRun(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can make a namespace of processes")
	}
	container := exec.Command("unshare", "--pid", "--fork", "--kill-child", "sleep", "60")
	if err := container.Start(); err != nil {
		t.Fatal(err) // unshare is util-linux's too
	}
	defer container.Wait()         //nolint:errcheck // killed
	defer container.Process.Kill() //nolint:errcheck // it may have ended
	child := childOf(t, container.Process.Pid)
	becomes(t, child, "sleep")
	identity, err := identifyProcess(child)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := queryVersion(t.Context(), identity); err == nil || !strings.Contains(err.Error(), "in a container") {
		t.Errorf("%v", err)
	}
}

// becomes waits until a process runs a program.
func becomes(t *testing.T, pid int, name string) {
	t.Helper()
	until(t, name, func() bool {
		comm, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
		return err == nil && strings.TrimSpace(string(comm)) == name
	})
}

func childOf(t *testing.T, pid int) (child int) {
	t.Helper()
	until(t, "a child", func() bool {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid))
		if err != nil {
			t.Fatal(err)
		}
		_, err = fmt.Sscan(string(text), &child)
		return err == nil
	})
	return child
}

func TestClient_FindProcess(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	client := &Client{config: Config{Healthz: server.URL}}
	self, err := client.FindProcess()
	if err != nil {
		t.Fatal(err)
	}

	t.Run("does not search while the socket is open", func(t *testing.T) {
		unsearchable := &Client{listener: client.listener}
		if found, err := unsearchable.FindProcess(); err != nil || found != self {
			t.Errorf("FindProcess() = %+v, %v; want %+v", found, err, self)
		}
	})
	t.Run("does not trust a reused PID", func(t *testing.T) {
		client.listener.process.StartTime--
		if found, err := client.FindProcess(); err != nil || found != self {
			t.Errorf("FindProcess() = %+v, %v; want %+v", found, err, self)
		}
	})
	t.Run("forgets a process that has closed its socket and reused the descriptor", func(t *testing.T) {
		server.Close()
		client.listener.descriptor = "/proc/self/fd/1"
		if found, err := client.FindProcess(); err == nil {
			t.Errorf("FindProcess() = %+v, want an error", found)
		}
	})
}
