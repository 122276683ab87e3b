package monitoring

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// tool finds a program that the tests cannot do without.
func tool(t testing.TB, name, from string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Fatalf("there is no %s: install the package %s", name, from)
	}
	return path
}

// process is a program that runs until the test ends.
type process struct {
	t     testing.TB
	name  string
	log   string
	ended chan struct{}
}

func startProcess(t testing.TB, dir, name string, args ...string) *process {
	t.Helper()
	p := &process{t: t, name: filepath.Base(name), log: filepath.Join(dir, filepath.Base(name)+".log"), ended: make(chan struct{})}
	log, err := os.Create(p.log)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	c := exec.Command(name, args...)
	c.Dir, c.Stdout, c.Stderr = dir, log, log
	c.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir}
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // also when a timeout ends the tests
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { defer close(p.ended); _ = c.Wait() }()
	t.Cleanup(func() {
		_ = c.Process.Signal(syscall.SIGTERM)
		select {
		case <-p.ended:
		case <-time.After(20 * time.Second):
			_ = c.Process.Kill()
			<-p.ended
		}
		if t.Failed() {
			t.Logf("%s said:\n%s", p.name, p.said())
		}
	})
	return p
}

func (p *process) said() string {
	p.t.Helper()
	data, err := os.ReadFile(p.log)
	if err != nil {
		p.t.Fatal(err)
	}
	return string(data)
}

// await waits until something is so, for three minutes on a busy machine.
func (p *process) await(what string, is func() bool) {
	p.t.Helper()
	for deadline := time.Now().Add(3 * time.Minute); !is(); time.Sleep(50 * time.Millisecond) {
		select {
		case <-p.ended:
			p.t.Fatalf("%s has ended:\n%s", p.name, p.said())
		default:
		}
		if time.Now().After(deadline) {
			p.t.Fatalf("in vain waited for %s; %s says\n%s", what, p.name, p.said())
		}
	}
}

// agent is a running `perch run` on a node without a kubelet.
type agent struct {
	*process
	dir string
}

func startAgent(t testing.TB, url string) *agent {
	t.Helper()
	dir := t.TempDir()
	a := &agent{dir: dir}
	for _, folder := range []string{a.textfiles(), filepath.Join(dir, "manifests")} {
		if err := os.Mkdir(folder, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	config := filepath.Join(dir, "perch.yaml")
	write(t, config, fmt.Sprintf(`apiVersion: perch/v1alpha1
kind: AgentConfiguration
source: {url: %s, schedule: "@every 1s"}
node: {name: cp-1}
kubelet: {config: %[2]s/none, flags: [], staticPodPath: %[2]s/manifests, rootDir: %[2]s/kubelet}
health: {mode: none}
state: {dir: %[2]s/state}
metrics: {listen: "127.0.0.1:0", textfile: %[3]s/perch.prom}
`, url, dir, a.textfiles()))
	a.process = startProcess(t, dir, perch, "run", "--config", config)
	a.await("its port", func() bool { return a.address() != "" })
	return a
}

func (a *agent) textfiles() string { return filepath.Join(a.dir, "textfiles") }

var metricsAt = regexp.MustCompile(`"metrics":"(127\.0\.0\.1:[0-9]+)"`)

// address is where its metrics can be read, as its log says it.
func (a *agent) address() string {
	if at := metricsAt.FindStringSubmatch(a.said()); at != nil {
		return at[1]
	}
	return ""
}

// freeAddress is one that nobody listens at.
func freeAddress(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

func get(t testing.TB, url string) (int, string) {
	t.Helper()
	answer, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return answer.StatusCode, string(text)
}

func decode(t testing.TB, text string, into any) {
	t.Helper()
	if err := json.NewDecoder(bytes.NewBufferString(text)).Decode(into); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
}

func write(t testing.TB, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(strings.TrimPrefix(content, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
}
