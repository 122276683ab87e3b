package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/fleetcmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/controlplane"
)

// selectOtherContext writes a kubeconfig whose current context leads nowhere, and returns the flags that reach the site.
func selectOtherContext(s *site) (flags []string, quoted string) {
	text := strings.NewReplacer("name: x", `name: "Bob's prod"`, "current-context: x", "current-context: none")
	s.write("two clusters", text.Replace(s.read("kubeconfig")))
	path := filepath.Join(s.dir, "two clusters")
	return []string{"--kubeconfig", path, "--context", "Bob's prod"}, ` --kubeconfig '` + path + `' --context 'Bob'\''s prod'`
}

func TestAdvice_KeepsTheCluster(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	flags, quoted := selectOtherContext(s)
	run := func(args ...string) string { return s.run(append(args, flags...)...) }
	resume := "perch fleet resume" + quoted

	if out := run("fleet", "pause", "--reason", "a test"); !strings.Contains(out, "`"+resume+"`") {
		t.Errorf("want %s in:\n%s", resume, out)
	}
	s.push(fmt.Sprintf(versionOfEtcd, "8"))
	s.sync()
	// The node publishes its reason, which has the second command, a moment later.
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		out := run("fleet", "status")
		if strings.Count(out, "`"+resume+"`") == 2 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("want %s as the next command and in the node's reason:\n%s", resume, out)
		}
	}
	waitArgs := append([]string{"fleet", "wait", s.repo.Head(), "--timeout=1s", "--config", s.config}, flags...)
	if _, stdout, stderr := runMain(waitArgs...); !strings.Contains(stdout, resume) || !strings.Contains(stderr, resume) {
		t.Errorf("want %s in the result and the progress:\n%s%s", resume, stdout, stderr)
	}
	if report := readFleetPage(t, s, flags); strings.Count(report, "perch fleet resume --kubeconfig") < 2 {
		t.Errorf("want %s in the verdict and the reason on the page:\n%s", resume, report)
	}

	var status fleetcmd.Status
	if err := json.Unmarshal([]byte(run("fleet", "status", "-o", "json")), &status); err != nil {
		t.Fatal(err)
	}
	if reason := status.Groups[0].Nodes[0].Reason; !strings.Contains(reason, "`"+resume+"`") {
		t.Errorf("want %s in the JSON of the reason %q", resume, reason)
	}
	words, err := controlplane.SplitCommand(status.Verdict.Command)
	if err != nil {
		t.Fatal(err)
	}
	s.run(words[1:]...)
	if out := run("fleet", "status"); strings.Contains(out, "Paused:") {
		t.Errorf("%s has not resumed the fleet:\n%s", status.Verdict.Command, out)
	}
}

// readFleetPage returns the report that perch fleet serve sends to a browser.
func readFleetPage(t *testing.T, s *site, flags []string) string {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	reader, writer := io.Pipe()
	root := newRootCommand()
	root.SetArgs(append([]string{"fleet", "serve", "--listen", "127.0.0.1:0", "--config", s.config}, flags...))
	root.SetErr(writer)
	go func() { writer.CloseWithError(root.ExecuteContext(ctx)) }()
	defer func() {
		cancel()
		_, _ = io.Copy(io.Discard, reader)
	}()
	var url string
	if _, err := fmt.Fscanf(reader, "Serving the fleet page at %s\n", &url); err != nil {
		t.Fatal(err)
	}
	response, err := http.Get(url + "api/v1/fleet")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	report, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(report)
}

func TestAdvice_KeepsTheClusterInAnError(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	flags, quoted := selectOtherContext(s)
	_, _, stderr := runMain(append([]string{"fleet", "enroll", "No_Node", "--config", s.config}, flags...)...)
	if want := "`kubectl get nodes" + quoted + "`"; !strings.Contains(stderr, want) {
		t.Errorf("want %s in: %s", want, stderr)
	}
}

func TestAdvice_AddsOnlyFlagsThatACommandAccepts(t *testing.T) {
	const cluster = " --kubeconfig k --context c"
	o := &cli.Options{}
	selecting, _, err := newRootCommand().Find([]string{"fleet", "status"})
	if err != nil {
		t.Fatal(err)
	}
	if err := selecting.ParseFlags(strings.Fields(cluster + " --path p --namespace n")); err != nil {
		t.Fatal(err)
	}
	o.KeepClusterInAdvice(selecting)
	for command, want := range map[string]string{
		"perch fleet status --watch":                         cluster + " --path p --namespace n",
		"perch fleet enroll cp-1 --namespace m":              cluster + " --path p",
		"perch retry --fleet --reason why":                   cluster + " --path p --namespace n",
		"perch status cp-1":                                  cluster + " --path p",
		"perch history NODE":                                 cluster + " --path p",
		"kubectl label node cp-1 perch/group-":               cluster,
		"kubectl exec pg-0 -- pg_isready":                    "",
		"kubectl get pods":                                   "",
		"kubectl get nodes | wc -l":                          "",
		"kubectl get nodes --context=staging --kubeconfig=k": "",
		"perch fleet unlock --help":                          "",
		"perch status":                                       "",
		"perch status -o json":                               "",
		"perch retry":                                        "",
		"perch hold":                                         "",
		"git revert 3f2a9c1d0b7e":                            "",
	} {
		got := o.QualifyAdvice("run `" + command + "` or `" + command + "`")
		if command += want; got != "run `"+command+"` or `"+command+"`" {
			t.Errorf("got %s, want %s", got, command)
		}
		if args, isPerch := strings.CutPrefix(command, "perch "); isPerch {
			if err := checkCommand(strings.Fields(args), true); err != nil {
				t.Errorf("%s: %v", command, err)
			}
		}
	}
}

func TestNodeCommands_SayWhereToRunThem(t *testing.T) {
	const hint = "takes no node"
	for command, wantsHint := range map[string]bool{
		"hold cp-2": true, "release cp-2": true, "sync cp-2": true, "etcd status cp-2": true, "etcd cp-2": false, "fleet pause cp-2": false,
	} {
		if code, _, stderr := runMain(strings.Fields(command)...); code != cli.ExitUsage || strings.Contains(stderr, hint) != wantsHint {
			t.Errorf("perch %s exits with %d: %s", command, code, stderr)
		}
	}
	if _, err := os.Stat(config.DefaultPath); err == nil {
		return // This machine is a node.
	}
	for _, command := range []string{"status", "plan", "rollback --dry-run", "etcd status"} {
		if code, _, stderr := runMain(strings.Fields(command)...); code != cli.ExitUsage || !strings.Contains(stderr, "on a node") {
			t.Errorf("perch %s exits with %d: %s", command, code, stderr)
		}
	}
}
