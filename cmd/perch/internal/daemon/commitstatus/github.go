package commitstatus

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
)

// Gitea and Forgejo implement GitHub's API for statuses: https://docs.github.com/rest/commits/statuses.

const (
	// maxGitHubDescriptionBytes follows from GitHub's error "description is too long (maximum is 140 characters)".
	maxGitHubDescriptionBytes = 140
	// statusPageSize is the largest page that Gitea returns by default.
	statusPageSize = 50
	maxStatusPages = 40
)

// gitHubStates maps states to their names in the API. GitHub has no state for a canceled status.
var gitHubStates = map[State]string{Pending: "pending", Success: "success", Failure: "failure", Canceled: "error"}

// getFromGitHubOrGitea searches the combined status, which holds the latest status of each context.
func (c *Client) getFromGitHubOrGitea(ctx context.Context, commit string) (Status, error) {
	sizeParameter := "limit"
	if c.Target.Format == notify.GitHub {
		sizeParameter = "per_page"
	}
	for page := 1; page <= maxStatusPages; page++ {
		var combined struct {
			Statuses []struct {
				Context     string `json:"context"`
				Description string `json:"description"`
				GitHubState string `json:"state"`
				GiteaState  string `json:"status"`
			} `json:"statuses"`
		}
		path := fmt.Sprintf("/commits/%s/status?%s=%d&page=%d", commit, sizeParameter, statusPageSize, page)
		if err := c.do(ctx, http.MethodGet, path, nil, &combined); err != nil {
			return Status{}, err
		}
		for _, status := range combined.Statuses {
			if strings.EqualFold(status.Context, c.Name) {
				return Status{State: parseGitHubState(cmp.Or(status.GitHubState, status.GiteaState)), Description: status.Description}, nil
			}
		}
		if len(combined.Statuses) < statusPageSize {
			break
		}
	}
	return Status{}, nil
}

func parseGitHubState(name string) State {
	for state, stateName := range gitHubStates {
		if stateName == name {
			return state
		}
	}
	return Canceled
}

func (c *Client) setOnGitHubOrGitea(ctx context.Context, commit string, status Status) error {
	body := map[string]string{"state": gitHubStates[status.State], "context": c.Name, "description": status.Description}
	if c.Link != "" {
		body["target_url"] = c.Link
	}
	return c.do(ctx, http.MethodPost, "/statuses/"+commit, body, nil)
}
