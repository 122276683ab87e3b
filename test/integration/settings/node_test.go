// Package settings tests the agent settings of the fleet file with the real agent, on a node without a kubelet.
//
// sops 3.13 has encrypted the files in testdata for key.txt, except for foreign-token. A file NAME-token holds
// "NAME-s3cr3t-token", and the access key is that of package minio.
package settings

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

const (
	fleetHeader = "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: ., nodeSelector: {}}]\n"
	podTemplate = "apiVersion: v1\nkind: Pod\nmetadata: {name: a, namespace: kube-system}\nspec: {containers: [{name: a, image: %q}]}\n"
	identities  = "secrets: {identities: [$DIR/key.txt]}"
)

// node is a running agent, its repository, and a receiver for its notifications.
type node struct {
	*testing.T
	repo     *gittest.Repo
	dir      string
	config   string
	agent    *agenttest.Process
	receiver *httptest.Server

	mutex sync.Mutex
	// received holds the Authorization header and the body of each notification.
	received []string
}

// startNode starts an agent whose configuration has the given sections, and waits for its first commit.
func startNode(t *testing.T, sections ...string) *node {
	t.Helper()
	t.Parallel()
	n := &node{T: t, repo: gittest.New(t), dir: t.TempDir()}
	n.receiver = httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) //nolint:errcheck // A truncated body matches no expectation.
		n.mutex.Lock()
		defer n.mutex.Unlock()
		n.received = append(n.received, r.Header.Get("Authorization")+" "+string(body))
	}))
	t.Cleanup(n.receiver.Close)
	n.check(os.WriteFile(filepath.Join(n.dir, "key.txt"), []byte(n.readFile("testdata/key.txt")), 0o600))
	n.repo.Write("kustomization.yaml", "resources: [pod.yaml]\n")
	n.repo.Write("perch.yaml", fleetHeader)
	n.setToken("first-token")
	n.setImage("a:1")
	n.repo.CommitAll("Add a Pod")
	n.configure(sections...)
	n.start()
	return n
}

func (n *node) check(err error) {
	n.Helper()
	if err != nil {
		n.Fatal(err)
	}
}

func (n *node) readFile(name string) string {
	n.Helper()
	data, err := os.ReadFile(name)
	n.check(err)
	return string(data)
}

func (n *node) configure(sections ...string) {
	source := fmt.Sprintf(`source: {url: %q, schedule: "@every 1h", jitter: 0s}`, n.repo.Dir)
	n.config = agenttest.WriteConfig(n, n.dir, append(sections, source)...)
}

func (n *node) start() {
	n.agent = agenttest.Run(n, n.config)
	n.agent.Await("the agent answers", func() bool { return n.readStatus().AgentRunning })
	n.sync()
}

func (n *node) restart() {
	n.agent.Stop(syscall.SIGKILL)
	n.start()
}

func (n *node) perch(args ...string) testutil.Result {
	return testutil.Run(n, agenttest.Perch(), append(args, "--config", n.config)...)
}

func (n *node) sync() { n.perch("sync", "--wait") }

func (n *node) readStatus() (current status.Node) {
	_ = json.Unmarshal([]byte(n.perch("status", "-o", "json").Output), &current) //nolint:errcheck // The agent may be starting.
	return current
}

func (n *node) setImage(image string) { n.repo.Write("pod.yaml", fmt.Sprintf(podTemplate, image)) }

func (n *node) setToken(name string) { n.repo.Write("secrets/token", n.readFile("testdata/"+name)) }

// push commits a fleet file with one entry of settings for all nodes, and any further sections. It returns the commit after
// the agent has seen it.
func (n *node) push(settings string, sections ...string) string {
	commit := n.commitSettings(settings, sections...)
	n.sync()
	return commit
}

func (n *node) commitSettings(settings string, sections ...string) string {
	n.repo.Write("perch.yaml", fleetHeader+"agents: [{nodeSelector: {}, "+settings+"}]\n"+strings.Join(sections, "\n"))
	return n.repo.CommitAll("Change the settings")
}

// notifications returns the setting that sends each confirmation to the receiver.
func (n *node) notifications() string {
	return fmt.Sprintf("notifications: [{url: %q, events: [Confirmed], bearerTokenFile: secrets/token}]", n.receiver.URL)
}

// awaitSettings waits for a state whose reason contains a text.
func (n *node) awaitSettings(want state.SettingsState, reason string) state.SettingsStatus {
	n.Helper()
	var got *state.SettingsStatus
	n.agent.Await(fmt.Sprintf("the settings are %s: %s", want, reason), func() bool {
		got = n.readStatus().Settings
		return got != nil && got.State == want && strings.Contains(got.Reason, reason)
	})
	return *got
}

// changePod pushes a new image, and checks that the node installs it.
func (n *node) changePod(image string) (commit string) {
	n.Helper()
	n.setImage(image)
	commit = n.repo.CommitAll("Use " + image)
	n.sync()
	if got := n.readStatus().Confirmed; got == nil || got.Commit != commit {
		n.Fatalf("confirmed = %+v, want commit %s", got, commit)
	}
	return commit
}

// wantNotification changes the Pod, and waits for the notification of that with a token.
func (n *node) wantNotification(image, token string) {
	n.Helper()
	commit := n.changePod(image)
	n.agent.Await("a notification with "+token, func() bool {
		n.mutex.Lock()
		defer n.mutex.Unlock()
		return slices.ContainsFunc(n.received, func(text string) bool {
			return strings.HasPrefix(text, "Bearer "+token+" ") && strings.Contains(text, commit)
		})
	})
}

// listSecretFiles returns the files of the node that contain a text.
func (n *node) listSecretFiles(text string) (names []string) {
	n.Helper()
	n.check(filepath.WalkDir(n.dir, func(name string, entry os.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			data, _ := os.ReadFile(name) //nolint:errcheck // The agent may have replaced a temporary file.
			if strings.Contains(string(data), text) {
				names = append(names, strings.TrimPrefix(name, n.dir+"/"))
			}
		}
		return nil
	}))
	return names
}

// reserveAddress returns a loopback address, which is in use until release is called.
func (n *node) reserveAddress() (address string, release func()) {
	n.Helper()
	// Each test has an IP address of its own, so no other one can take the port once it is free.
	ip := fmt.Sprintf("127.94.%d.%d", os.Getpid()%250, nextHost.Add(1))
	listener, err := new(net.ListenConfig).Listen(n.Context(), "tcp", ip+":0")
	n.check(err)
	release = func() { _ = listener.Close() } //nolint:errcheck // It may be closed twice.
	n.Cleanup(release)
	return listener.Addr().String(), release
}

var nextHost atomic.Int32

func (n *node) findFreeAddress() string {
	address, release := n.reserveAddress()
	release()
	return address
}

func (n *node) servesMetrics(address string) bool {
	request, err := http.NewRequestWithContext(n.Context(), http.MethodGet, "http://"+address+"/metrics", nil)
	n.check(err)
	request.Close = true
	response, err := (&http.Client{Timeout: 10 * time.Second}).Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close() //nolint:errcheck // It is only read.
	body, err := io.ReadAll(response.Body)
	return err == nil && strings.Contains(string(body), "perch_build_info")
}

func (n *node) awaitMetrics(address string, isServed bool) {
	n.Helper()
	n.agent.Await(fmt.Sprintf("metrics on %s: %t", address, isServed), func() bool { return n.servesMetrics(address) == isServed })
}

func metricsOn(address string) string { return fmt.Sprintf("metrics: {listen: %q}", address) }
