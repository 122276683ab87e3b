//go:build bench

package bench

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
)

// lastSync is the record of the agent that it replaces at the end of each poll of Git, and when it finds a new commit.
const lastSync = "last-sync.json"

// installation is a node's configuration, its state and its staticPodPath, without a kubelet: there is no health to wait
// for.
type installation struct {
	b                        testing.TB
	config, state, manifests string
}

// install makes a node that has nothing yet. The schedule is one that never comes: a benchmark asks for each look.
func install(b testing.TB, url, node string) installation {
	b.Helper()
	dir := b.TempDir()
	source := fmt.Sprintf(`source: {url: %q, ref: main, schedule: "@every 24h"%s}`, url, auth(url))
	return installation{b, agenttest.WriteConfig(b, dir, source, "node: {name: "+node+"}"), filepath.Join(dir, "state"), filepath.Join(dir, "manifests")}
}

// auth is what an agent needs for an SSH server.
func auth(url string) string {
	for _, variable := range environment {
		if dir, is := strings.CutPrefix(variable, "SSH_FILES="); is && strings.HasPrefix(url, "ssh:") {
			return fmt.Sprintf(", auth: {sshKeyFile: %q, knownHostsFile: %q}", dir+"/key", dir+"/known_hosts")
		}
	}
	return ""
}

// expect fails if the last poll of Git did not end like this.
func (i installation) expect(outcome string) {
	i.b.Helper()
	if last := i.record(); last.Outcome != outcome {
		i.b.Fatalf("the outcome is %s, want %s: %s", last.Outcome, outcome, last.Error)
	}
}

// synced is what an agent records of a sync.
type synced struct {
	Outcome, Commit, Error string
	Newest                 struct{ Commit string }
}

func (i installation) record() (last synced) {
	i.b.Helper()
	record := text(filepath.Join(i.state, lastSync))
	if err := json.Unmarshal([]byte(record), &last); err != nil {
		i.b.Fatalf("read what the agent did: %v\n%s", err, record)
	}
	return last
}

// once runs `perch once` and returns the command, which has ended.
func (i installation) once(outcome string) *exec.Cmd {
	i.b.Helper()
	c := command(perch, "once", "--config", i.config)
	run(i.b, c)
	i.expect(outcome)
	return c
}

// agent is a running `perch run`.
type agent struct {
	installation
	pid    int
	syncs  *renames
	newest string // the commit that it has found last
}

// start starts an agent and waits until it has polled Git for the first time.
func start(b testing.TB, url, node string) *agent {
	b.Helper()
	return launch(b, url, node, "Confirmed")
}

// launch starts an agent whose first poll of Git ends in an outcome.
func launch(b testing.TB, url, node, outcome string) *agent {
	b.Helper()
	return install(b, url, node).launch(outcome)
}

// launch starts the agent of an installation, and waits for the outcome of its first poll.
func (i installation) launch(outcome string) *agent {
	b := i.b
	b.Helper()
	a := &agent{installation: i}
	a.syncs = watch(b, a.state)
	a.pid = agenttest.Start(b, command(perch, "run", "--config", a.config)).Pid
	a.await(outcome)
	return a
}

// ask makes the agent poll Git.
func (a *agent) ask() {
	a.b.Helper()
	if err := syscall.Kill(a.pid, syscall.SIGUSR1); err != nil {
		a.b.Fatal(err)
	}
}

// await waits for the end of a poll of Git, and for its outcome.
func (a *agent) await(outcome string) {
	a.b.Helper()
	a.awaitRecord()
	if newest := a.record().Newest.Commit; newest != a.newest { // a new commit is recorded as soon as it is found, and again at the end
		a.newest = newest
		a.awaitRecord()
	}
	a.expect(outcome)
}

func (a *agent) awaitRecord() {
	for a.syncs.next() != lastSync {
	}
}

func write(b testing.TB, path, content string) {
	b.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		b.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		b.Fatal(err)
	}
}
