package examples

import (
	"cmp"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// pipelines are the scripts of both examples, and the variables that their hosts set.
func pipelines(t *testing.T, perch string) map[string]pipeline {
	t.Helper()
	var github struct {
		Env  map[string]string `json:"env"`
		Jobs map[string]struct {
			Steps []struct {
				Run string            `json:"run"`
				Env map[string]string `json:"env"`
				Dir string            `json:"working-directory"`
			} `json:"steps"`
		} `json:"jobs"`
	}
	var gitlab struct {
		Variables map[string]string `json:"variables"`
		Fleet     struct {
			BeforeScript []string `json:"before_script"`
			Script       []string `json:"script"`
		} `json:"fleet"`
	}
	for file, into := range map[string]any{"ci/github-actions.yaml": &github, "ci/gitlab-ci.yml": &gitlab} {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if err := yaml.Unmarshal(data, into); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
	}
	var comment atomic.Value
	comment.Store("")
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/projects/1/merge_requests/7/notes" || r.Header.Get("Authorization") != "Bearer token" {
			http.NotFound(w, r)
			return
		}
		comment.Store(r.PostFormValue("body"))
	}))
	t.Cleanup(host.Close)
	pullRequest := newPullRequest(t, &comment)
	releases := serveRelease(t, perch)
	runnerTemp := t.TempDir()
	hub := pipeline{
		env: map[string]string{
			"GITHUB_STEP_SUMMARY": "summary.md", "RUNNER_TEMP": runnerTemp, "GITHUB_PATH": filepath.Join(runnerTemp, "path"),
			"PERCH_VERSION": github.Env["PERCH_VERSION"], "PERCH_RELEASES": releases,
		},
		comment: &comment,
	}
	for _, step := range github.Jobs["fleet"].Steps {
		// The runner starts each step in its working directory, and extends PATH between steps.
		hub.script = append(hub.script, "cd "+strings.ReplaceAll(cmp.Or(step.Dir, "$WORKSPACE"), "${{ runner.temp }}", runnerTemp))
		hub.script = append(hub.script, strings.Split(strings.TrimSpace(step.Run), "\n")...)
		hub.script = append(hub.script, `[ ! -e "$GITHUB_PATH" ] || PATH=$(tail -n 1 "$GITHUB_PATH"):$PATH`)
		for key, value := range step.Env {
			hub.env[key] = strings.ReplaceAll(value, "${{ github.event.merge_group.base_sha || format('origin/{0}', github.base_ref) }}", "origin/main")
		}
	}
	maps.Copy(hub.env, pullRequest.env)
	lab := pipeline{script: slices.Concat(gitlab.Fleet.BeforeScript, gitlab.Fleet.Script), comment: &comment, env: map[string]string{
		"CI_MERGE_REQUEST_TARGET_BRANCH_NAME": "main", "CI_MERGE_REQUEST_PROJECT_ID": "1", "CI_MERGE_REQUEST_IID": "7",
		"CI_API_V4_URL": host.URL, "PERCH_COMMENT_TOKEN": "token",
		"PERCH_VERSION": gitlab.Variables["PERCH_VERSION"], "PERCH_RELEASES": releases,
	}}
	return map[string]pipeline{"GitHub": hub, "GitLab": lab}
}

// serveRelease serves version 0.12.0 with the given binary, and returns the URL that takes the place of GitHub's.
func serveRelease(t *testing.T, perch string) string {
	t.Helper()
	root := t.TempDir()
	testutil.In(t, root).Run("bash", "-ec", `mkdir bin v0.12.0; ln -s "$0" bin/perch; cd v0.12.0
		tar -C .. -chf - bin | gzip -1 > perch_0.12.0_linux_amd64.tar.gz; sha256sum -- *.tar.gz > SHA256SUMS`, perch).Want(0)
	server := httptest.NewServer(http.FileServer(http.Dir(root)))
	t.Cleanup(server.Close)
	return server.URL
}

type pipeline struct {
	script []string
	env    map[string]string
	// comment holds the text of the last comment that was posted.
	comment *atomic.Value
}

// run runs the script as the hosts do: the first line that fails ends it.
func (p pipeline) run(t *testing.T, dir string) error {
	t.Helper()
	perch := 0
	for _, line := range p.script {
		if strings.HasPrefix(line, "perch ") {
			perch++
		}
	}
	if perch != 2 {
		t.Fatalf("%d lines run perch, want validate and diff", perch)
	}
	// This docker has every image, and its components reject only one flag. The shard check-flags uses a real engine.
	tools := t.TempDir()
	docker := "#!/bin/sh\ncase $* in *--event-tll*) echo 'Error: unknown flag: --event-tll'; exit 1; esac\n"
	if err := os.WriteFile(filepath.Join(tools, "docker"), []byte(docker), 0o700); err != nil {
		t.Fatal(err)
	}
	env := []string{"WORKSPACE=" + dir, "CI_PROJECT_DIR=" + dir, "TMPDIR=" + t.TempDir(), testutil.Path(tools)}
	for key, value := range p.env {
		env = append(env, key+"="+value)
	}
	result := testutil.In(t, dir, env...).Run("bash", "-e", "-o", "pipefail", "-c", strings.Join(p.script, "\n"))
	t.Log(result.Output)
	return result.Err
}

func (p pipeline) wantComment(t *testing.T, want string) {
	t.Helper()
	if got, _ := p.comment.Load().(string); !strings.Contains(got, want) {
		t.Errorf("the comment lacks %q:\n%s", want, got)
	}
}

// clone makes a repository of the example fleet, and of it a clone with a branch, as a pipeline has it.
func clone(t *testing.T) *gittest.Repo {
	t.Helper()
	origin := gittest.New(t)
	if err := os.CopyFS(origin.Dir, os.DirFS("fleet")); err != nil {
		t.Fatal(err)
	}
	// The pipelines take the inventory from the fleet file.
	inventory, err := os.ReadFile("fleet/nodes.yaml")
	if err != nil {
		t.Fatal(err)
	}
	_, nodes, _ := strings.Cut(string(inventory), "kind: Inventory\n")
	origin.Edit("perch.yaml", "kind: Fleet\n", "kind: Fleet\n"+nodes)
	origin.CommitAll("The fleet")
	work := &gittest.Repo{T: t, Dir: filepath.Join(t.TempDir(), "work")}
	origin.Git("clone", "-q", ".", work.Dir)
	work.Git("checkout", "-q", "-b", "topic")
	work.Write(".git/info/exclude", "summary.md\nperch.md\n") // The pipelines write these files.
	return work
}

func findPerch(t *testing.T) string {
	t.Helper()
	perch := agenttest.Perch()
	if _, err := os.Stat(perch); err != nil { // by which go test sees that it has changed, too
		t.Fatal(err)
	}
	return perch
}

func TestThePipelinesRunAsTheyAreWritten(t *testing.T) {
	for host, p := range pipelines(t, findPerch(t)) {
		t.Run(host, func(t *testing.T) {
			work := clone(t)
			if err := p.run(t, work.Dir); err != nil {
				t.Fatal("nothing has changed:", err)
			}
			work.Edit("overlays/control-plane/kustomization.yaml", "newTag: v1.37.3", "newTag: v1.37.4")
			work.CommitAll("An edit")
			if err := p.run(t, work.Dir); err != nil {
				t.Fatal("an upgrade:", err)
			}
			p.wantComment(t, "| `kube-system/kube-apiserver` | restarts on 3 nodes: cp-1, cp-2, cp-3 | `kube-apiserver` `v1.37.3` → `v1.37.4` |")
			work.Edit("overlays/control-plane/kustomization.yaml", "newTag: v1.37.4", "newTag: v1.39.0")
			work.CommitAll("Skip a minor version")
			if err := p.run(t, work.Dir); err == nil {
				t.Error("a change that every node refuses passes")
			}
			p.wantComment(t, "the nodes would refuse this change")
			work.Revert()
			work.Edit("base/kube-apiserver.yaml", "--allow-privileged=true", "--allow-privileged=true\n    - --event-tll=2h")
			work.CommitAll("Misspell a flag")
			if err := p.run(t, work.Dir); err == nil {
				t.Error("a flag that the component rejects passes")
			}
			work.Revert()
			work.Edit("base/etcd.yaml", "hostNetwork: true", "hostNetwrok: true")
			work.CommitAll("An edit")
			if err := p.run(t, work.Dir); err == nil {
				t.Error("a field that does not exist passes")
			}
		})
	}
}

func TestPipelines_RefuseStepsThatLackAChangeOfTheTarget(t *testing.T) {
	for host, p := range pipelines(t, findPerch(t)) {
		t.Run(host, func(t *testing.T) {
			work := clone(t)
			for _, tags := range [][2]string{{"v1.37.3", "v1.37.4"}, {"v1.37.4", "v1.37.5"}} {
				work.Edit("overlays/control-plane/kustomization.yaml", "newTag: "+tags[0], "newTag: "+tags[1])
				work.CommitAll("A step\n\nBarrier: true")
			}
			origin := &gittest.Repo{T: t, Dir: work.Git("remote", "get-url", "origin")}
			origin.Edit("base/etcd.yaml", "hostNetwork: true", "hostNetwork: true\n  enableServiceLinks: false")
			origin.CommitAll("Another change")
			if host == "GitHub" { // It checks out the result of the merge.
				work.Git("pull", "-q", "--no-rebase", "--no-edit", "origin", "main")
			}
			if err := p.run(t, work.Dir); err == nil {
				t.Error("steps that the nodes would merge pass")
			}
			p.wantComment(t, "rebase the branch")
		})
	}
}
