package gitea

import (
	"fmt"
	"net/http"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// MergeStyles lists the ways in which Gitea can merge a pull request.
var MergeStyles = []string{"merge", "rebase", "rebase-merge", "squash", "fast-forward-only"}

// OpenPullRequest pushes the current commit of a repository to a new branch, and returns the number of its pull request.
// Like the web form, it takes the title and the description from that commit.
func (s *Server) OpenPullRequest(repo *gittest.Repo) int {
	s.t.Helper()
	branch := "change-" + repo.Head()[:12]
	repo.Git("push", "-q", s.pushURL(), "HEAD:refs/heads/"+branch)
	request := map[string]any{"base": "main", "head": branch, "title": repo.Git("log", "-1", "--format=%s"), "body": repo.Git("log", "-1", "--format=%b")}
	var pull pullRequest
	s.request(http.MethodPost, "/repos"+RepositoryPath+"/pulls", request, &pull)
	return pull.Number
}

type pullRequest struct {
	Number      int    `json:"number"`
	URL         string `json:"html_url"`
	Description string `json:"body"`
}

// MergePullRequest merges a pull request, and checks out the new commit of main in the repository.
func (s *Server) MergePullRequest(repo *gittest.Repo, number int, style string) {
	s.t.Helper()
	path := fmt.Sprintf("/repos%s/pulls/%d", RepositoryPath, number)
	var pull pullRequest
	s.request(http.MethodGet, path, nil, &pull)
	request := map[string]any{"Do": style}
	if style == "squash" { // The web form proposes the description as the message, whereas the API has no default.
		request["MergeMessageField"] = pull.Description + "\n\nReviewed-on: " + pull.URL
	}
	s.request(http.MethodPost, path+"/merge", request, nil)
	repo.Git("fetch", "-q", s.URL+RepositoryPath+".git", "main")
	repo.Git("reset", "-q", "--hard", "FETCH_HEAD")
}
