package fleetcmd

import (
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// serveNodes starts a cluster with the given Nodes, and returns its kubeconfig.
func serveNodes(t *testing.T, nodes ...string) string {
	t.Helper()
	return serveCluster(t, fakes.NewCluster(nodes...))
}

func serveCluster(t *testing.T, cluster *fakes.Cluster) string {
	t.Helper()
	server := httptest.NewTLSServer(cluster)
	t.Cleanup(server.Close)
	authority := base64.StdEncoding.EncodeToString(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	const format = "current-context: c\ncontexts: [{name: c, context: {cluster: c, user: u}}]\nusers: [{name: u, user: {token: t}}]\n" +
		"clusters: [{name: c, cluster: {server: %q, certificate-authority-data: %s}}]\n"
	file := filepath.Join(t.TempDir(), "kubeconfig")
	if err := os.WriteFile(file, fmt.Appendf(nil, format, server.URL, authority), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// syncAgent runs one sync of a new agent.
func syncAgent(t *testing.T, name, repository, kubeconfig string, settings ...string) {
	t.Helper()
	required := []string{"node: {name: " + name + "}", "kubernetes: {kubeconfig: " + kubeconfig + "}"}
	if !slices.ContainsFunc(settings, func(section string) bool { return strings.HasPrefix(section, "source:") }) {
		required = append(required, "source: {url: "+repository+"}")
	}
	c, err := config.Load(agenttest.WriteConfig(t, t.TempDir(), slices.Concat(required, settings)...))
	if err != nil {
		t.Fatal(err)
	}
	log := logrus.New()
	log.SetOutput(io.Discard)
	node, err := assembly.Assemble(c, assembly.Options{Log: log})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	if _, err := node.Agent.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestFleetCommands_NameUnseenHosts(t *testing.T) {
	r := gittest.New(t)
	r.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: kube-apiserver, nodeNames: [cp-*]}, {path: etcd, nodeNames: [etcd-*]}]\n"+
		"nodes: [{name: cp-1}, {name: etcd-1, vars: {ip: 192.0.2.21}}, {name: etcd-2, vars: {ip: 192.0.2.22}}]\n")
	for image, flag := range map[string]string{
		"kube-apiserver:v1.36.3": "--etcd-servers=https://127.0.0.1:2379,https://192.0.2.21:2379,https://192.0.2.22:2379",
		"etcd:3.6.11":            "--advertise-client-urls=https://${node.ip}:2379",
	} {
		const format = "apiVersion: v1\nkind: Pod\nmetadata: {name: %s, namespace: kube-system}\nspec: {containers: [{name: a, image: %q, command: [%[1]s, %[3]q]}]}\n"
		program, _, _ := strings.Cut(image, ":")
		r.Write(program+"/kustomization.yaml", "resources: [pod.yaml]\n")
		r.Write(program+"/pod.yaml", fmt.Sprintf(format, program, image, flag))
	}
	commit := r.CommitAll("Adopt")
	kubeconfig := serveNodes(t, "cp-1", "etcd-1", "etcd-2")
	syncAgent(t, "cp-1", r.Dir, kubeconfig)
	syncAgent(t, "etcd-1", r.Dir, kubeconfig)

	run := func(t *testing.T, args ...string) string {
		t.Helper()
		var out strings.Builder
		cmd := NewFleetCommand(&cli.Options{ConfigPath: filepath.Join(t.TempDir(), "none")})
		cmd.SetOut(&out)
		cmd.SetArgs(append(args, "--kubeconfig", kubeconfig))
		if err := cmd.ExecuteContext(t.Context()); err != nil {
			t.Fatalf("fleet %s: %v", args[0], err)
		}
		return strings.Join(strings.Fields(out.String()), " ")
	}
	commands := [][]string{{"status"}, {"wait", commit, "--timeout=1m"}, {"pause", "--reason=test"}}
	for host, dir := range map[string]string{"etcd-2": r.Dir, "192.0.2.22": t.TempDir()} {
		t.Run("a standalone host appears as "+host, func(t *testing.T) {
			t.Chdir(dir)
			if text := run(t, "status"); !strings.Contains(text, "Well: ") || !strings.Contains(text, "does not cover host "+host) {
				t.Errorf("the verdict is not limited: %s", text)
			}
			for _, args := range commands {
				if args[0] == "wait" && dir == r.Dir {
					if text := run(t, append(args, "--skip", host)...); !strings.Contains(text, "skipped, and not checked: "+host) {
						t.Errorf("fleet wait printed %s", text)
					}
					continue
				}
				if text := run(t, args...); !strings.Contains(text, ": "+host+" (in no rollout group)") {
					t.Errorf("fleet %s printed %s", args[0], text)
				}
				if text := run(t, append(args, "-o=json")...); !strings.Contains(strings.ReplaceAll(text, " ", ""), `"unseen":["`+host+`"]`) {
					t.Errorf("fleet %s printed %s", args[0], text)
				}
			}
			run(t, "resume")
		})
	}
	t.Run("a host that has joined is not named", func(t *testing.T) {
		t.Chdir(r.Dir)
		syncAgent(t, "etcd-2", r.Dir, kubeconfig)
		for _, args := range commands {
			if text := run(t, args...); strings.Contains(text, "in no rollout group") {
				t.Errorf("fleet %s printed %s", args[0], text)
			}
		}
		if hosts, err := fleet.ListEtcdHosts(t.Context(), fleet.Config{Access: apiclient.Access{Kubeconfig: kubeconfig}}); err != nil || !slices.Contains(hosts, "192.0.2.22") {
			t.Errorf("ListEtcdHosts() = %q, %v; want the new host", hosts, err)
		}
	})
}
