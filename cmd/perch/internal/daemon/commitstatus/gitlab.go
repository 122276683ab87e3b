package commitstatus

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
)

// GitLab stores a status as a job in the commit's pipeline. A job goes from pending to running to a result, and its
// description changes only with its state. A status for a job that has ended starts a new job
// (lib/api/commit_statuses.rb and app/services/ci/create_commit_status_service.rb in GitLab's source).

const (
	maxGitLabDescriptionBytes = 255
	// MaxLinkBytes is the limit on a status's link in GitLab, which has the lowest one.
	MaxLinkBytes = 255
)

var gitLabStates = map[State]string{Pending: "pending", Success: "success", Failure: "failed", Canceled: "canceled"}

// adaptPendingToGitLab returns a description that remains true while it cannot be updated. Canceling and recreating the
// job would update it, but would also cancel the commit's pipeline for a moment.
func adaptPendingToGitLab(status Status) Status {
	status.Description, _, _ = strings.Cut(status.Description, ";")
	if status.hasStarted {
		status.Description = "at least " + status.Description
	}
	return status
}

func canReplaceOnGitLab(current, next Status) bool {
	if current.State != Pending || next.State != Pending {
		return true
	}
	return next.hasStarted && !current.hasStarted
}

func (c *Client) getFromGitLab(ctx context.Context, commit string) (Status, error) {
	var jobs []struct {
		ID          int64  `json:"id"`
		Name        string `json:"name"`
		Status      string `json:"status"`
		Description string `json:"description"`
	}
	query := url.Values{"name": {c.Name}, "per_page": {"100"}}
	if err := c.do(ctx, http.MethodGet, "/repository/commits/"+commit+"/statuses?"+query.Encode(), nil, &jobs); err != nil {
		return Status{}, err
	}
	// Each pipeline of the commit may have a job with this name.
	var latest Status
	var latestID int64
	for _, job := range jobs {
		if job.Name == c.Name && job.ID > latestID {
			latestID = job.ID
			latest = Status{State: parseGitLabState(job.Status), Description: job.Description, hasStarted: job.Status == "running"}
		}
	}
	return latest, nil
}

func parseGitLabState(name string) State {
	switch name {
	case "created", "pending", "running":
		return Pending
	case "success":
		return Success
	case "failed":
		return Failure
	}
	return Canceled
}

func (c *Client) setOnGitLab(ctx context.Context, commit string, status Status) error {
	body := map[string]string{"state": gitLabStates[status.State], "name": c.Name, "description": status.Description}
	if status.hasStarted {
		body["state"] = "running"
	}
	if c.Link != "" {
		body["target_url"] = c.Link
	}
	err := c.do(ctx, http.MethodPost, "/statuses/"+commit, body, nil)
	failure, isResponse := errors.AsType[*responseError](err)
	// Another reporter has made the same transition since this one read the status.
	if isResponse && status.State == Pending && strings.Contains(failure.message, "Cannot transition status") {
		return nil
	}
	return err
}
