//go:build e2e

package singlenode

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/fleet"
	"github.com/perch-gitops/perch/test/framework/node"
)

// rig is a real node, a real Git server, and perch between them.
type rig struct {
	*testing.T
	n      *node.Node
	git    *gitServer
	tl     *node.Timeline
	config string
	state  string // the agent's state.dir
	agent  *agenttest.Process
	quiet  chan struct{} // closed when the agent's log has ended

	// agentOwner is the test whose end kills the agent. It differs from T if one agent serves several subtests.
	agentOwner *testing.T
	// fit adapts a manifest of kubeadm to the node.
	fit func(*node.Node, []byte) ([]byte, error)
}

var binary = agenttest.Perch()

// newRig starts a node. The health settings are those of the agent, like "deadline: 3m, soak: 3s".
func newRig(t *testing.T, options node.Options, health ...string) *rig {
	t.Helper()
	r := &rig{T: t, agentOwner: t, n: node.Start(t, options), git: startGit(t), state: filepath.Join(t.TempDir(), "state"), fit: fleet.Fit}
	r.tl = node.NewTimeline(t.Context(), func(format string, args ...any) { // several nodes tell their stories at a time
		fmt.Printf("%-9s "+format+"\n", append([]any{options.Name}, args...)...)
	})
	t.Cleanup(r.tl.Close)
	r.config = filepath.Join(t.TempDir(), "perch.yaml")
	r.configure(append(health, "deadline: 3m, soak: 3s")[0])
	t.Cleanup(r.kill)
	return r
}

func (r *rig) configure(health string) {
	r.Helper()
	config := fmt.Sprintf(agenttest.Header+`source: {url: %q, schedule: "@every 2s"}
node: {labels: {node-role.kubernetes.io/control-plane: ""}}
kubelet:
  config: %q
  flags: [%q]
  restart: [sh, -c, %q]
  api: {clientCertificate: %q, clientKey: %q}
runtime: {endpoint: %q}
health: {%s}
etcd: {allowBootstrap: true}
state: {dir: %q, volumes: %q}
`, r.git.url, r.n.KubeletConfig, r.n.KubeadmFlags, r.kubeletRestarter(), r.n.KubeletClientCert, r.n.KubeletClientKey, r.n.CRIEndpoint, health, r.state, r.n.VolumesDir())
	if r.n.Standalone && r.n.KubeletClientCert == "" {
		config = strings.Replace(config, "  api:", "  # api:", 1)
	}
	if err := os.WriteFile(r.config, []byte(config), 0o600); err != nil {
		r.Fatal(err)
	}
}

// kubeletRestarter is a command that does what systemctl restart kubelet does on a node that systemd runs.
func (r *rig) kubeletRestarter() string {
	r.Helper()
	please := filepath.Join(r.TempDir(), "restart-the-kubelet")
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			if _, err := os.Stat(please); err == nil {
				r.tl.Add("test   restarts the kubelet, as the agent asks")
				if err := r.n.RestartKubelet(ctx); err != nil {
					r.tl.Add("test   restart the kubelet: %v", err)
				}
				os.Remove(please) //nolint:errcheck // if it stays, the agent says that its command does not end
			}
			time.Sleep(50 * time.Millisecond)
		}
	}()
	r.Cleanup(func() { cancel(); <-done })
	return fmt.Sprintf("touch %s; while [ -e %s ]; do sleep 0.1; done", please, please)
}

// sub is the rig for a part of the test.
func (r *rig) sub(name string, f func(*rig)) {
	r.Helper()
	ok := r.Run(name, func(t *testing.T) {
		inner := *r
		inner.T, inner.git.T, inner.agentOwner = t, t, t
		defer inner.kill() // one that a failure leaves behind
		inner.tl.Restart()
		inner.tl.Add("test   === %s", name)
		f(&inner)
		inner.stop()
	})
	if !ok {
		r.FailNow() // what follows builds on it
	}
	r.git.T = r.T
}

// start runs the agent, and its log into the timeline.
func (r *rig) start() {
	r.Helper()
	log, stderr, err := os.Pipe()
	if err != nil {
		r.Fatal(err)
	}
	defer stderr.Close() //nolint:errcheck // The agent has its own descriptor.
	command := agenttest.Command(r.config)
	command.Stderr = stderr
	r.agent = agenttest.Start(r.agentOwner, command)
	r.quiet = make(chan struct{})
	go r.followLog(log, r.quiet)
}

func (r *rig) followLog(log io.Reader, done chan<- struct{}) {
	defer close(done)
	for lines := bufio.NewScanner(log); lines.Scan(); {
		var entry map[string]any
		if json.Unmarshal(lines.Bytes(), &entry) != nil {
			r.tl.Add("agent  %s", lines.Text())
			continue
		}
		text := fmt.Sprint(entry["msg"])
		for _, key := range []string{"pod", "wave", "commit", "digest", "outcome", "condemned", "error"} {
			if value, found := entry[key]; found {
				text += fmt.Sprintf(" %s=%v", key, value)
			}
		}
		r.tl.Add("agent  %s", text)
	}
}

// stop ends the agent as systemd would.
func (r *rig) stop() { r.end(syscall.SIGTERM) }

// kill ends the agent as the kernel would.
func (r *rig) kill() { r.end(syscall.SIGKILL) }

func (r *rig) end(with syscall.Signal) {
	if r.agent == nil {
		return
	}
	if code := r.agent.Stop(with); with == syscall.SIGTERM && code != 0 {
		r.Errorf("the agent, told to stop, exits with %d", code)
	}
	<-r.quiet
	r.tl.Add("test   the agent ended (%s)", with)
	r.agent = nil
}

// once runs perch once and returns its exit code and what it said.
func (r *rig) once() (int, string) {
	r.Helper()
	result := testutil.In(r, "").Query(binary, "once", "--log-format", "json", "--config", r.config)
	r.followLog(strings.NewReader(result.Stderr), make(chan struct{}))
	r.tl.Add("test   perch once exits with %d", result.Code)
	return result.Code, result.Stderr
}

// status is what perch status -o json promises to scripts.
type status struct {
	Node      string
	Confirmed *struct{ Commit, Digest, Subject, Time string }
	InFlight  *struct {
		To   struct{ Commit string }
		Back *struct{ Reason string }

		ServedDigest string
	}
	Rejected []struct {
		Digest, Commit, Reason, Time string
		Rehearsed                    bool
	}
	Deferred []struct{ Digest, Commit, Reason string }
	Evidence string
	Now      *struct{ Evidence string }
	Progress *struct{ Step string }
	LastSync *struct {
		Time, Outcome, Commit, Error string
		Drift                        []string
		Warnings                     []struct{ Message string }
	}
}

func (r *rig) status() status {
	r.Helper()
	out, err := r.fromTheAgent()
	if err != nil {
		out, err = exec.Command(binary, "status", "--config", r.config, "-o", "json").Output()
	}
	if err != nil {
		r.Fatal(err)
	}
	var s status
	if err := json.Unmarshal(out, &s); err != nil {
		r.Fatal(err)
	}
	return s
}

// fromTheAgent is what perch status would print, asked as it asks. A process for each look took a third of the machine's time.
func (r *rig) fromTheAgent() ([]byte, error) {
	socket := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(r.state, "perch.sock"))
	}}
	defer socket.CloseIdleConnections()
	response, err := (&http.Client{Transport: socket, Timeout: 10 * time.Second}).Get("http://perch/v1/status")
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, errors.New(response.Status)
	}
	return io.ReadAll(response.Body)
}

// until waits for something to become true, and says what it waits for.
func (r *rig) until(limit time.Duration, what string, is func() bool) {
	r.Helper()
	r.untilEvery(250*time.Millisecond, limit, what, is)
}

// untilEvery looks as often as it is told.
func (r *rig) untilEvery(pause, limit time.Duration, what string, is func() bool) {
	r.Helper()
	for deadline := time.Now().Add(limit); !is(); time.Sleep(pause) {
		if time.Now().After(deadline) {
			s, _ := json.Marshal(r.status())
			r.Fatalf("not within %s: %s; status %s", limit, what, s)
		}
	}
	r.tl.Add("test   seen: %s", what)
}

// apiServerAnswers gives it a minute: on a busy machine one answer may take longer than a look.
func (r *rig) apiServerAnswers() {
	r.Helper()
	r.until(time.Minute, "the API server answers", func() bool { return r.n.APIServerReady(r.Context()) == nil })
}

func (r *rig) confirmed(commit string) bool {
	s := r.status()
	return s.Confirmed != nil && s.Confirmed.Commit == commit && s.InFlight == nil
}

func (r *rig) rejected(commit string) bool {
	s := r.status()
	return s.InFlight == nil && len(s.Rejected) > 0 && s.Rejected[len(s.Rejected)-1].Commit == commit
}

// pods are the node's Pods by name, without the node's own.
func (r *rig) pods() map[string]corev1.Pod {
	r.Helper()
	pods, err := r.podsNow()
	if err != nil {
		r.Fatal(err)
	}
	return pods
}

func (r *rig) podsNow() (map[string]corev1.Pod, error) {
	ctx, cancel := context.WithTimeout(r.Context(), 30*time.Second)
	defer cancel()
	all, err := r.n.Pods(ctx)
	pods := map[string]corev1.Pod{}
	for _, pod := range all {
		pods[strings.TrimSuffix(pod.Name, "-"+r.n.Name)] = pod
	}
	return pods, err
}

// edit replaces text in a file of the fleet repository.
func (r *rig) edit(file, old, next string) { r.Helper(); r.git.Edit(file, old, next) }

// manifests are the bytes in the static Pod folder, of every file in it.
func (r *rig) manifests() map[string]string {
	r.Helper()
	entries, err := os.ReadDir(r.n.ManifestDir)
	if err != nil {
		r.Fatal(err)
	}
	files := map[string]string{}
	for _, entry := range entries {
		if durable.IsReserve(entry.Name()) {
			continue
		}
		data, err := os.ReadFile(filepath.Join(r.n.ManifestDir, entry.Name()))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			r.Fatal(err)
		}
		files[entry.Name()] = string(data)
	}
	return files
}

// reconfigure replaces text in the agent's configuration.
func (r *rig) reconfigure(old, next string) {
	r.Helper()
	data, err := os.ReadFile(r.config)
	if err != nil {
		r.Fatal(err)
	}
	if !strings.Contains(string(data), old) {
		r.Fatalf("the configuration does not contain %q", old)
	}
	if err := os.WriteFile(r.config, []byte(strings.Replace(string(data), old, next, 1)), 0o600); err != nil {
		r.Fatal(err)
	}
}
