package monitoring

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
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
	*agenttest.Process
	t testing.TB
}

func startProcess(t testing.TB, dir, name string, args ...string) *process {
	t.Helper()
	c := exec.CommandContext(t.Context(), name, args...) //nolint:gosec // The test names the program.
	c.Dir = dir
	c.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir}
	return &process{agenttest.Start(t, c), t}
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
	if err := os.Mkdir(a.textfiles(), 0o700); err != nil {
		t.Fatal(err)
	}
	config := agenttest.WriteConfig(t, dir, `source: {url: `+url+`, schedule: "@every 1s"}`, `metrics: {listen: "127.0.0.1:0", textfile: $DIR/textfiles/perch.prom}`)
	a.process = &process{agenttest.Run(t, config), t}
	a.Await("its port", func() bool { return a.address() != "" })
	return a
}

func (a *agent) textfiles() string { return filepath.Join(a.dir, "textfiles") }

var metricsAt = regexp.MustCompile(`"metrics":"(127\.0\.0\.1:[0-9]+)"`)

// address is where its metrics can be read, as its log says it.
func (a *agent) address() string {
	if at := metricsAt.FindStringSubmatch(a.Output()); at != nil {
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
