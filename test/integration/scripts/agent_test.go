package scripts

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// site is a fleet repository with one Pod, and the agents that follow it.
type site struct {
	t    *testing.T
	bin  string
	work string // short: it has sockets in it
}

func newSite(t *testing.T, bin string) *site {
	t.Helper()
	work, err := os.MkdirTemp("", "perch-agent-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(work) }) //nolint:errcheck // the test is over
	s := &site{t, bin, work}
	s.sh("git init -q --bare -b main fleet.git; git clone -q fleet.git fleet 2> clone.log; mkdir -p fleet/pods manifests")
	s.write("fleet/perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: pods, nodeSelector: {}}]\n")
	s.write("fleet/pods/kustomization.yaml", "resources: [pod.yaml]\n")
	s.push("main", "1")
	return s
}

// push gives the Pod of a branch an image.
func (s *site) push(branch, image string) {
	s.t.Helper()
	s.write("fleet/pods/pod.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: a, namespace: kube-system}\nspec: {containers: [{name: a, image: \"example.com/a:"+image+"\"}]}\n")
	s.sh("cd fleet; git add -A; git commit -q -m 'image " + image + "'; git push -q origin HEAD:" + branch)
}

// configure writes the configuration of an agent; more is added to it.
func (s *site) configure(name, ref, state, more string) {
	s.t.Helper()
	s.write(name, agenttest.Config(s.work, `source: {url: $DIR/fleet.git, ref: `+ref+`, schedule: "@every 1h"}`,
		"kubelet: {staticPodPath: $DIR/manifests}", "state: {dir: $DIR/"+state+"}", "socket: $DIR/"+state+".sock")+more)
}

func (s *site) write(name, text string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.work, name), []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) read(name string) string {
	data, _ := os.ReadFile(filepath.Join(s.work, name)) //nolint:errcheck // what is not there is empty
	return string(data)
}

func (s *site) sh(script string) string {
	s.t.Helper()
	return testutil.In(s.t, s.work, "HOME="+s.work, testutil.Path(s.bin), "GIT_CONFIG_COUNT=2",
		"GIT_CONFIG_KEY_0=user.name", "GIT_CONFIG_VALUE_0=tester", "GIT_CONFIG_KEY_1=user.email", "GIT_CONFIG_VALUE_1=tester@example.com").Script(script).Want(0)
}

// process is a perch run whose log is a file.
type process struct{ *agenttest.Process }

// run starts an agent, which is ended with the test.
func (s *site) run(config string, env ...string) *process {
	return &process{agenttest.RunProgram(s.t, filepath.Join(s.bin, "perch"), filepath.Join(s.work, config), env...)}
}

func (p *process) signal(signal os.Signal) { _ = p.Signal(signal) } // It may have exited.

// says waits until the log has a text that often.
func (p *process) says(text string, times int) {
	p.Await("the log says "+text, func() bool { return strings.Count(p.Output(), text) >= times })
}

func (s *site) runs(image string) {
	s.t.Helper()
	s.eventually("a:"+image+" is in place", func() bool { return strings.Contains(s.read("manifests/a.yaml"), "example.com/a:"+image) })
}

func (s *site) eventually(what string, is func() bool) { testutil.Await(s.t, 2*time.Minute, what, is) }

// state asks the agent at a socket where the node stands.
func (s *site) state(socket string) (state string, answered bool) {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(s.work, socket))
		}}}
	answer, err := client.Get("http://perch/v1/status")
	if err != nil {
		return "", false
	}
	defer answer.Body.Close() //nolint:errcheck // it is only read
	var status struct{ State string }
	return status.State, json.NewDecoder(answer.Body).Decode(&status) == nil && status.State != ""
}

func (s *site) answers(socket string) {
	s.t.Helper()
	s.eventually(socket+" answers", func() bool { _, answered := s.state(socket); return answered })
}
