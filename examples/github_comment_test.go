package examples

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

type gitHubComment struct {
	URL  string            `json:"url"`
	Body string            `json:"body"`
	User map[string]string `json:"user"`
}

// pullRequest serves the comments of one pull request to the real gh, one on each page
// (https://docs.github.com/rest/issues/comments).
type pullRequest struct {
	url string
	// env holds the variables of a job for this pull request. They keep gh from contacting any other server.
	env map[string]string

	mutex    sync.Mutex
	comments []gitHubComment
}

// newPullRequest starts the server, which stores each body that it receives in lastBody.
func newPullRequest(t *testing.T, lastBody *atomic.Value) *pullRequest {
	p := &pullRequest{}
	write := func(w http.ResponseWriter, r *http.Request) {
		var comment gitHubComment
		if err := json.NewDecoder(r.Body).Decode(&comment); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		lastBody.Store(comment.Body)
		index, err := strconv.Atoi(r.PathValue("index"))
		if err != nil {
			p.addComment("Bot", comment.Body)
			return
		}
		p.mutex.Lock()
		defer p.mutex.Unlock()
		p.comments[index].Body = comment.Body
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /repos/platform/fleet/issues/7/comments", p.servePage)
	mux.HandleFunc("POST /repos/platform/fleet/issues/7/comments", write)
	mux.HandleFunc("PATCH /repos/platform/fleet/issues/comments/{index}", write)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	p.url = server.URL
	p.env = map[string]string{
		"GITHUB_API_URL": server.URL, "GITHUB_REPOSITORY": "platform/fleet", "NUMBER": "7", "GITHUB_JOB": "fleet",
		"GITHUB_WORKFLOW_REF": "platform/fleet/.github/workflows/perch.yaml@refs/pull/7/merge",
		"GH_TOKEN":            "token", "GH_CONFIG_DIR": t.TempDir(), "XDG_STATE_HOME": t.TempDir(),
		"GH_NO_UPDATE_NOTIFIER": "1", "GH_TELEMETRY": "false", "HTTPS_PROXY": server.URL,
	}
	return p
}

func (p *pullRequest) servePage(w http.ResponseWriter, r *http.Request) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	page, err := strconv.Atoi(r.FormValue("page"))
	if err != nil {
		page = 1
	}
	if page < len(p.comments) {
		w.Header().Set("Link", fmt.Sprintf(`<%s%s?page=%d>; rel="next"`, p.url, r.URL.Path, page+1))
	}
	w.Header().Set("Content-Type", "application/json")
	comments := append([]gitHubComment{}, p.comments[page-1:min(page, len(p.comments))]...)
	if err := json.NewEncoder(w).Encode(comments); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func (p *pullRequest) addComment(userType, body string) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	url := fmt.Sprintf("%s/repos/platform/fleet/issues/comments/%d", p.url, len(p.comments))
	p.comments = append(p.comments, gitHubComment{URL: url, Body: body, User: map[string]string{"type": userType}})
}

// wantComments compares the last line of each comment.
func (p *pullRequest) wantComments(t *testing.T, want ...string) {
	t.Helper()
	p.mutex.Lock()
	defer p.mutex.Unlock()
	var got []string
	for _, comment := range p.comments {
		got = append(got, comment.Body[strings.LastIndex(comment.Body, "\n")+1:])
	}
	if !slices.Equal(got, want) {
		t.Errorf("comments = %q, want %q", got, want)
	}
}

// postSummary runs the workflow's step that comments, with additional variables.
func (p *pullRequest) postSummary(t *testing.T, summary string, env ...string) {
	t.Helper()
	type step struct{ Name, Run string }
	var workflow struct {
		Jobs map[string]struct{ Steps []step }
	}
	data, err := os.ReadFile("ci/github-actions.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal(data, &workflow); err != nil {
		t.Fatal(err)
	}
	steps := workflow.Jobs["fleet"].Steps
	i := slices.IndexFunc(steps, func(s step) bool { return s.Name == "Post the summary" })
	if i < 0 {
		t.Fatal("the workflow has no step that posts the summary")
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "perch.md"), []byte(summary), 0o600); err != nil {
		t.Fatal(err)
	}
	defaults := []string{testutil.Path(), "HOME=" + dir, "RUNNER_TEMP=" + dir}
	for key, value := range p.env {
		defaults = append(defaults, key+"="+value)
	}
	testutil.Isolated(t, "", append(defaults, env...)...).Run("bash", "-ec", steps[i].Run).Want(0)
}

func TestGitHubWorkflow_UpdatesOnlyItsOwnComment(t *testing.T) {
	var lastBody atomic.Value
	p := newPullRequest(t, &lastBody)
	t.Run("the first run leaves the comment of another workflow", func(t *testing.T) {
		p.addComment("Bot", "coverage")
		p.postSummary(t, "first")
		p.wantComments(t, "coverage", "first")
	})
	t.Run("the next run finds its comment, although others follow and a person has copied it", func(t *testing.T) {
		p.addComment("User", fmt.Sprint(lastBody.Load(), "\ncopy"))
		p.addComment("Bot", "lint")
		p.postSummary(t, "second")
		p.wantComments(t, "coverage", "second", "copy", "lint")
	})
	t.Run("a copy of the workflow has its own comment", func(t *testing.T) {
		p.postSummary(t, "staging", "GITHUB_WORKFLOW_REF=platform/fleet/.github/workflows/staging.yaml@refs/pull/7/merge")
		p.wantComments(t, "coverage", "second", "copy", "lint", "staging")
	})
}
