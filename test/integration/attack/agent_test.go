package attack

import (
	"context"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// agent is a running `perch run` on a node without a kubelet.
type agent struct {
	t     testing.TB
	dir   string
	env   []string
	owner testing.TB // The agent runs for as long as this test, even if a subtest restarts it.
	*agenttest.Process
	asking http.Client // over the agent's socket
}

// start starts an agent with this source in its configuration, in YAML's flow style.
func start(t testing.TB, source string, env ...string) *agent {
	t.Helper()
	a := &agent{t: t, owner: t, dir: shortDir(t), env: env}
	a.configure(source)
	a.asking.Transport = &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", a.socket())
	}}
	a.begin()
	return a
}

// begin starts the process.
func (a *agent) begin() {
	a.t.Helper()
	a.Process = agenttest.Run(a.owner, a.config(), a.env...)
	// Should an attack get through, it is the agent that ends, and not this machine.
	if err := unix.Prlimit(a.Pid, unix.RLIMIT_AS, &unix.Rlimit{Cur: 4 << 30, Max: 4 << 30}, nil); err != nil {
		a.t.Fatal(err)
	}
	a.Await("the agent listens at its socket", func() bool {
		c, err := net.Dial("unix", a.socket())
		return err == nil && c.Close() == nil
	})
}

func (a *agent) configure(source string) {
	agenttest.WriteConfig(a.t, a.dir, "source: "+source, "socket: $DIR/s")
}

func (a *agent) state() string     { return filepath.Join(a.dir, "state") }
func (a *agent) manifests() string { return filepath.Join(a.dir, "manifests") }
func (a *agent) config() string    { return filepath.Join(a.dir, "perch.yaml") }
func (a *agent) socket() string    { return filepath.Join(a.dir, "s") }

// synced is what `perch sync --wait -o json` says.
type synced struct {
	Outcome, Commit, Digest, Error string

	code int
	took time.Duration
}

// sync has the agent poll Git, and waits for what comes of it.
func (a *agent) sync() synced {
	a.t.Helper()
	began := time.Now()
	result := testutil.Isolated(a.t, "", testutil.Path(), "HOME="+a.dir).Query(perch, "sync", "--wait", "-o", "json", "--config", a.config())
	s := synced{took: time.Since(began), code: result.Code}
	result.Decode(&s)
	return s
}

// status is the part of `perch status -o json` that is about the last poll of Git.
func (a *agent) status() string {
	a.t.Helper()
	return testutil.In(a.t, "").Query(perch, "status", "-o", "json", "--config", a.config()).Want(0)
}

var metric = regexp.MustCompile(`(?m)^([a-z_]+(?:\{[^}]*\})?) ([0-9.e+]+)$`)

// metrics is GET /metrics, by name and labels.
func (a *agent) metrics() map[string]float64 {
	a.t.Helper()
	resp, err := a.asking.Get("http://perch/metrics")
	if err != nil {
		a.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		a.t.Fatal(err)
	}
	values := map[string]float64{}
	for _, m := range metric.FindAllStringSubmatch(string(text), -1) {
		values[m[1]], _ = strconv.ParseFloat(m[2], 64)
	}
	return values
}

// refusals names the reasons that were counted between two looks at the metrics.
func refusals(before, after map[string]float64) (reasons []string) {
	for name, n := range after {
		label, ours := strings.CutPrefix(name, `perch_refusals_total{reason="`)
		if ours && n > before[name] {
			reasons = append(reasons, strings.TrimSuffix(label, `"}`))
		}
	}
	return reasons
}
