package main

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/perch-gitops/perch/internal/kubeconfig"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
)

// startProcess starts a process with the given environment, and returns its ID.
func startProcess(t *testing.T, environment ...string) int {
	t.Helper()
	process := exec.CommandContext(t.Context(), "/bin/sh", "-c", "echo; read -r line")
	process.Env = append([]string{"LANG=C"}, environment...)
	if _, err := process.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	started, err := process.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = process.Wait() })
	if _, err := started.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	return process.Process.Pid
}

// proxiedNode is a node whose Git server, bucket and API server all refuse requests, as do two proxies.
type proxiedNode struct {
	t           *testing.T
	dir, config string
	// requests has a line such as "service: git" for each request that a proxy has received.
	requests requestLog
	// variables replaces $SERVICE and $SHELL with the URLs of the proxies, and $DIR with dir.
	variables *strings.Replacer
}

func newProxiedNode(t *testing.T) *proxiedNode {
	t.Helper()
	n := &proxiedNode{t: t, dir: t.TempDir()}
	urls, names := map[string]string{}, map[string]string{}
	var authority []byte
	for _, name := range []string{"git", "s3", "cluster"} {
		server := httptest.NewTLSServer(http.NotFoundHandler())
		t.Cleanup(server.Close)
		// Unlike a loopback address, 0.0.0.0 is not exempt from proxies, but it leads to the same server.
		urls[name] = strings.Replace(server.URL, "127.0.0.1", "0.0.0.0", 1)
		names[strings.TrimPrefix(urls[name], "https://")] = name
		authority = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	}
	for _, name := range []string{"service", "shell"} {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			n.requests.add(name + ": " + names[r.Host] + "\n")
			w.WriteHeader(http.StatusForbidden)
		}))
		t.Cleanup(proxy.Close)
		urls[name] = strings.Replace(proxy.URL, "://", "://user:hunter2@", 1)
	}
	n.variables = strings.NewReplacer("$SERVICE", urls["service"], "$SHELL", urls["shell"], "$DIR", n.dir)
	//lint:ignore SA1019 Most users have such keys.
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	cluster := kubeconfig.Cluster{Server: urls["cluster"], CertificateAuthorityData: authority}
	admin, err := kubeconfig.Encode(cluster, kubeconfig.User{Token: "admin"})
	if err != nil {
		t.Fatal(err)
	}
	n.write("admin.conf", string(admin))
	n.write("key", "example")
	n.config = agenttest.WriteConfig(t, n.dir, "source: {url: '"+urls["git"]+"/fleet'}",
		"backup: {recipients: ["+identity.Recipient().String()+"], destinations: [{s3: {url: '"+urls["s3"]+"/mine', "+
			"region: test, accessKeyIDFile: $DIR/key, secretAccessKeyFile: $DIR/key}}]}")
	t.Setenv("PATH", n.dir)
	for _, name := range []string{"HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY"} {
		t.Setenv(name, "")
		t.Setenv(strings.ToLower(name), "")
	}
	return n
}

func (n *proxiedNode) write(name, content string) {
	n.t.Helper()
	if err := os.WriteFile(filepath.Join(n.dir, name), []byte(n.variables.Replace(content)), 0o700); err != nil {
		n.t.Fatal(err)
	}
}

// enableEtcd turns on the health checks, without which the etcd commands refuse to run.
func (n *proxiedNode) enableEtcd() {
	n.t.Helper()
	text, err := os.ReadFile(n.config)
	if err != nil {
		n.t.Fatal(err)
	}
	n.write("kubelet.yaml", "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nstaticPodPath: $DIR/manifests\n")
	edits := strings.NewReplacer("health: {mode: none}", "runtime: {endpoint: 'unix://$DIR/cri.sock'}", "/none,", "/kubelet.yaml,")
	n.write("perch.yaml", edits.Replace(string(text)))
}

// installUnit makes systemctl show a unit with a main process and further properties. Each call creates the file "asked".
func (n *proxiedNode) installUnit(pid int, properties string) {
	n.write("systemctl", fmt.Sprintf("#!/bin/sh\n: >$DIR/asked\necho 'LoadState=loaded\nMainPID=%d\n"+
		"ExecStart=perch run --config %s\n%s'\n", pid, n.config, properties))
}

// run runs a command, and checks that the proxies receive only the request want, or none if that is empty.
func (n *proxiedNode) run(command, want string) {
	n.t.Helper()
	_, stdout, stderr := runMain(append(strings.Fields(n.variables.Replace(command)), "--config", n.config)...)
	got := n.requests.String()
	hasOthers := strings.TrimSpace(strings.ReplaceAll(got, want, "")) != ""
	if !strings.Contains(got, want) || hasOthers || strings.Contains(stdout+stderr, "hunter2") {
		n.t.Errorf("the proxies received %q, want %q\n%s%s", got, want, stdout, stderr)
	}
	if isFallback := strings.HasPrefix(want, "service") && command != "check"; isFallback && !strings.Contains(stderr, "NO_PROXY='*'") {
		n.t.Errorf("nothing says how to bypass the service's proxy:\n%s", stderr)
	}
}

func TestServiceProxy_CarriesOnlyGitAndS3(t *testing.T) {
	for command, want := range map[string]string{
		"plan":         "service: git",
		"once":         "service: git",
		"etcd backups": "service: s3",
		"fleet status --kubeconfig $DIR/admin.conf": "",
	} {
		t.Run(command, func(t *testing.T) {
			n := newProxiedNode(t)
			n.installUnit(startProcess(t, n.variables.Replace("HTTPS_PROXY=$SERVICE")), "")
			if command == "etcd backups" {
				n.enableEtcd()
			}
			n.run(command, want)
			// A restore reaches the cluster and starts programs after it has read from S3.
			if os.Getenv("HTTPS_PROXY") != "" {
				t.Error("the proxy is in the environment")
			}
			if _, err := os.Stat(filepath.Join(n.dir, "asked")); want == "" && err == nil {
				t.Error("systemd was asked without a need")
			}
		})
	}
}

func TestServiceProxy_Precedence(t *testing.T) {
	for name, test := range map[string]struct {
		// process is empty if the service is stopped.
		process, unit, shell, want string
	}{
		"the shell sets a proxy":         {process: "HTTPS_PROXY=$SERVICE", shell: "https_proxy=$SHELL", want: "shell: git"},
		"the shell exempts the host":     {process: "HTTPS_PROXY=$SERVICE", shell: "NO_PROXY=*"},
		"the shell exempts another host": {process: "https_proxy=$SERVICE", shell: "NO_PROXY=a.test", want: "service: git"},
		"the service exempts the host":   {process: "HTTPS_PROXY=$SERVICE NO_PROXY=0.0.0.0", shell: "NO_PROXY=a.test"},
		"an edit has not taken effect":   {process: "A=b", unit: "Environment=HTTPS_PROXY=$SERVICE"},
		"the service is stopped":         {unit: `Environment="A=b c" "HTTPS_PROXY=$SERVICE"`, want: "service: git"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newProxiedNode(t)
			pid := 0
			if test.process != "" {
				pid = startProcess(t, strings.Fields(n.variables.Replace(test.process))...)
			}
			n.installUnit(pid, test.unit)
			if name, value, ok := strings.Cut(n.variables.Replace(test.shell), "="); ok {
				t.Setenv(name, value)
			}
			n.run("plan", test.want)
		})
	}
}
