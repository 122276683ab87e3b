package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/test/framework/node"
)

// Agent is a perch that runs on a node, in its namespaces.
type Agent struct {
	Config string // its file
	Log    string // its file, of all its lives
	State  string // its state.dir

	member  *Member
	words   []string
	program *node.Program
	stopped bool // by the test: a boot does not start it
}

// AgentConfiguration is what differs from test to test.
type AgentConfiguration struct {
	Source     string // the fleet repository's URL
	Schedule   string // default: @every 2s
	Health     string // of the section health, in one line of YAML; default: deadline: 5m, soak: 3s
	Kubernetes string // likewise; empty for an agent that coordinates with nobody. See Identity
	More       string // further sections
}

// InsecureHTTPSetting is what Configure adds to the section source for a Git server with plain HTTP, which the nodes cannot
// reach on loopback.
const InsecureHTTPSetting = ", insecureHTTP: true"

// Configure writes a configuration and returns its path. The node's state.dir stays the same from call to call, and outlives its agent.
func (m *Member) Configure(a AgentConfiguration) (string, error) {
	if a.Schedule == "" {
		a.Schedule = "@every 2s"
	}
	if a.Health == "" {
		a.Health = "deadline: 5m, soak: 3s"
	}
	source := fmt.Sprintf("url: %q, schedule: %q", a.Source, a.Schedule)
	if strings.HasPrefix(a.Source, "http://") {
		source += InsecureHTTPSetting
	}
	config := fmt.Sprintf(agenttest.Header+`source: {%s}
node: {name: %s, labels: {node-role.kubernetes.io/control-plane: ""}}
kubelet:
  config: %q
  flags: [%q]
  restart: [sh, -c, %q]
runtime: {endpoint: %q}
health: {%s}
state: {dir: %q, volumes: %q}
`, source, m.Name, m.KubeletConfig, m.KubeadmFlags, m.KubeletRestart(), m.CRIEndpoint, a.Health, m.stateDir(), m.VolumesDir())
	if a.Kubernetes != "" {
		config += "kubernetes: {" + a.Kubernetes + "}\n"
	}
	path := filepath.Join(m.Dir, "agent", "perch.yaml")
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return "", err
	}
	return path, os.WriteFile(path, []byte(config+a.More), 0o600)
}

// KubeletRestart is a command that does what systemctl restart kubelet does where systemd runs it: it asks the one who runs it here.
func (m *Member) KubeletRestart() string {
	return fmt.Sprintf("touch %[1]s; while [ -e %[1]s ]; do sleep 0.1; done", m.please())
}

func (m *Member) please() string { return filepath.Join(m.Dir, "restart-the-kubelet") }

// serveRestarts restarts the kubelet for the agent, until ctx is done.
func (m *Member) serveRestarts(ctx context.Context) {
	for sleep(ctx, 100*time.Millisecond) {
		if _, err := os.Stat(m.please()); err != nil {
			continue
		}
		m.cluster.Say("%s: the agent has the kubelet restarted", m.Name)
		if err := m.RestartKubelet(ctx); err != nil {
			m.cluster.Say("%s: restart the kubelet: %v", m.Name, err)
		}
		os.Remove(m.please()) //nolint:errcheck // if it stays, the agent says that its command does not end
	}
}

// StartAgent runs perch with a configuration.
func (m *Member) StartAgent(config string) (*Agent, error) {
	if m.agent != nil && m.agent.Running() {
		return nil, fmt.Errorf("an agent runs on %s", m.Name)
	}
	m.agent = &Agent{Config: config, Log: m.cluster.logFile("agent-" + m.Name + ".log"), State: m.stateDir(), member: m, words: agenttest.Args(config)}
	return m.agent, m.agent.Restart()
}

// Agent is the one that was started last; nil if none was.
func (m *Member) Agent() *Agent { return m.agent }

// Restart starts the agent that has ended, or ends it first as systemd would.
func (a *Agent) Restart() (err error) {
	if a.Running() {
		if err := a.Stop(); err != nil {
			return err
		}
	}
	a.stopped = false
	a.program, err = a.member.Run(a.Log, a.words...)
	return err
}

// SwitchProgram restarts the agent with another build of perch, as the installation of a package does.
func (a *Agent) SwitchProgram(path string) error {
	a.words[0] = path
	return a.Restart()
}

// Running reports whether the agent has not ended.
func (a *Agent) Running() bool {
	if a.program == nil {
		return false
	}
	select {
	case <-a.program.Done():
		return false
	default:
		return true
	}
}

// Kill ends the agent as the kernel would.
func (a *Agent) Kill() {
	if a.program == nil {
		return
	}
	a.stopped = true
	a.program.Signal(syscall.SIGKILL)
	<-a.program.Done()
}

// Stop ends the agent as systemd would. It is an error if it does not end within 30 seconds, or not with 0.
func (a *Agent) Stop() error {
	a.stopped = true
	a.program.Signal(syscall.SIGTERM)
	select {
	case <-a.program.Done():
	case <-time.After(30 * time.Second):
		a.Kill()
		return fmt.Errorf("the agent on %s, told to stop, does not end", a.member.Name)
	}
	if code := a.program.ExitCode(); code != 0 {
		return fmt.Errorf("the agent on %s, told to stop, ends with %d", a.member.Name, code)
	}
	return nil
}

// Command is the argument vector of another command of the same perch with the same configuration, to be given to Node.Run or, where no network is
// needed, to be run by the test.
func (a *Agent) Command(verb ...string) []string {
	return append(append([]string{a.words[0]}, verb...), "--config", a.Config)
}

// Tail is the end of the agent's log.
func (a *Agent) Tail(lines int) string {
	text, err := os.ReadFile(a.Log)
	if err != nil {
		return err.Error()
	}
	all := strings.Split(strings.TrimSpace(string(text)), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
