package scripts

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// manager is what systemd is to a service: a socket that is told things.
type manager struct {
	mutex sync.Mutex
	told  []string
	last  time.Time // when the watchdog was fed
}

func (s *site) manage() (*manager, string) {
	s.t.Helper()
	path := filepath.Join(s.work, "notify")
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		s.t.Fatal(err)
	}
	m, ended := &manager{}, make(chan struct{})
	go func() {
		defer close(ended)
		for buffer := make([]byte, 4096); ; {
			n, err := socket.Read(buffer)
			if err != nil {
				return
			}
			m.hear(string(buffer[:n]))
		}
	}()
	s.t.Cleanup(func() { socket.Close(); <-ended }) //nolint:errcheck // the test is over
	return m, path
}

func (m *manager) hear(message string) {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	if message == "WATCHDOG=1" {
		m.last = time.Now()
		return
	}
	m.told = append(m.told, message)
}

// all is what was told, one a line, the watchdog's food aside.
func (m *manager) all() string {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	return strings.Join(m.told, "|")
}

func (m *manager) fed() time.Time {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	return m.last
}

func TestSystemdIsToldWhatTheAgentDoes(t *testing.T) {
	s := newSite(t, buildPerch(t))
	m, socket := s.manage()
	s.configure("perch.yaml", "main", "state", "")
	agent := s.run("perch.yaml", "NOTIFY_SOCKET="+socket, "WATCHDOG_USEC=300000")
	s.runs("1")
	s.eventually("the watchdog is fed", func() bool { return !m.fed().IsZero() })
	s.configure("perch.yaml", "main", "state", "drift: report\n")
	agent.signal(syscall.SIGHUP)
	agent.says("agent started", 2)
	s.configure("perch.yaml", "main", "state", "drift: perhaps\n")
	agent.signal(syscall.SIGHUP)
	agent.says("failed to reload the agent configuration; keeping the previous one", 1)
	before := m.fed()
	s.eventually("the watchdog is fed again", func() bool { return m.fed().After(before) })
	agent.signal(syscall.SIGTERM)
	agent.ExitCode()
	reload := `\|RELOADING=1\nMONOTONIC_USEC=[1-9][0-9]*\|READY=1`
	want := regexp.MustCompile(`^READY=1` + reload + reload + `\|STOPPING=1$`)
	s.eventually("systemd was told "+want.String()+", but: "+m.all(), func() bool { return want.MatchString(m.all()) })
}

// A loop that hangs is found by its watchdog's hunger; who starts the agent then sees the change come to its end.
func TestALoopThatHangsFeedsNoWatchdog(t *testing.T) {
	bin := buildHanging(t)
	s := newSite(t, bin)
	m, socket := s.manage()
	s.configure("perch.yaml", "main", "state", "")
	env := []string{"NOTIFY_SOCKET=" + socket, "WATCHDOG_USEC=300000", "PERCH_TEST_HANG=" + filepath.Join(s.work, "hang")}
	agent := s.run("perch.yaml", env...)
	s.runs("1")
	agent.says("confirmed: the node runs", 1)
	before := m.fed()
	s.eventually("the watchdog is fed up to then", func() bool { return m.fed().After(before) })
	s.push("main", "2")
	s.write("hang", "")
	agent.signal(syscall.SIGUSR1)
	s.eventually("a change is under way", func() bool { return strings.Contains(s.read("state/state.json"), "inFlight") })
	s.eventually("the watchdog is hungry", func() bool { return time.Since(m.fed()) > 2*time.Second })
	if state, answered := s.state("state.sock"); !answered || state != "Changing" {
		t.Errorf("the socket, which is another goroutine's, says %q", state) // so it is the loop that is watched
	}
	agent.signal(syscall.SIGABRT) // as systemd does
	agent.ExitCode()
	os.Remove(filepath.Join(s.work, "hang")) //nolint:errcheck // seen by what follows
	s.run("perch.yaml", env...)
	s.runs("2")
	s.eventually("the change is confirmed", func() bool { state, _ := s.state("state.sock"); return state == "Confirmed" })
	s.eventually("the watchdog is fed again", func() bool { return time.Since(m.fed()) < time.Second })
}
