package commitstatus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/sanitize"
)

// GitLab stores a status as a job in the commit's pipeline. A job goes from pending to running to a result, and its
// description changes only with its state. A status for a job that has ended starts a new job. A status that names
// no pipeline goes to the commit's newest one, which changes when a branch or a tag is created for the commit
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

// gitLabJob is a status in one of a commit's pipelines (lib/api/entities/commit_status.rb).
type gitLabJob struct {
	ID          int64  `json:"id"`
	Name        string `json:"name"`
	Status      string `json:"status"`
	Description string `json:"description"`
	Ref         string `json:"ref"`
	// PipelineID is 0 in old versions of GitLab, where only Ref can select the pipeline.
	PipelineID int64 `json:"pipeline_id"`
}

func (c *Client) getFromGitLab(ctx context.Context, commit string) (hostStatus, error) {
	var jobs []gitLabJob
	query := url.Values{"name": {c.Name}, "per_page": {"100"}}
	if err := c.do(ctx, http.MethodGet, "/repository/commits/"+commit+"/statuses?"+query.Encode(), nil, &jobs); err != nil {
		return hostStatus{}, err
	}
	// Each pipeline of the commit may have a job with this name.
	jobs = slices.DeleteFunc(jobs, func(job gitLabJob) bool { return job.Name != c.Name })
	if len(jobs) == 0 {
		return hostStatus{}, nil
	}
	latest := slices.MaxFunc(jobs, func(a, b gitLabJob) int { return cmp.Compare(a.ID, b.ID) })
	return hostStatus{
		Status: Status{State: parseGitLabState(latest.Status), Description: latest.Description, hasStarted: latest.Status == "running"},
		job:    latest,
		strayJobs: slices.DeleteFunc(jobs, func(job gitLabJob) bool {
			return job.ID == latest.ID || parseGitLabState(job.Status) != Pending
		}),
	}, nil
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

// setOnGitLab writes a status to the pipeline of the previous job, if there is one. The result then ends that job, and
// a retry replaces its failure.
func (c *Client) setOnGitLab(ctx context.Context, commit string, status Status, previous gitLabJob) error {
	err := c.postJob(ctx, commit, status, previous)
	if previous.ID != 0 && isPipelineUnusable(err) {
		return c.postJob(ctx, commit, status, gitLabJob{})
	}
	return err
}

// endStrayJobs gives a result to jobs that would otherwise keep their pipelines running forever.
func (c *Client) endStrayJobs(ctx context.Context, commit string, result Status, jobs []gitLabJob) error {
	for _, job := range jobs {
		if err := c.postJob(ctx, commit, result, job); err != nil && !isPipelineUnusable(err) {
			return fmt.Errorf("end job %d for status %s of commit %s: %w", job.ID, c.Name, sanitize.ShortHash(commit), err)
		}
	}
	return nil
}

// isPipelineUnusable reports whether an error may mean that the selected pipeline is deleted, archived or full.
func isPipelineUnusable(err error) bool { return asResponseError(err).isMissing || isRejected(err) }

// postJob writes a status to the pipeline of a job, or to the commit's newest pipeline if the job is zero.
func (c *Client) postJob(ctx context.Context, commit string, status Status, job gitLabJob) error {
	body := map[string]any{"state": gitLabStates[status.State], "name": c.Name, "description": status.Description}
	if job.Ref != "" {
		body["ref"] = job.Ref
	}
	if job.PipelineID != 0 {
		body["pipeline_id"] = job.PipelineID
	}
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

// describeGitLabBasePath returns advice for a response that has not come from GitLab's API, or an empty string. The URL
// of a repository does not show whether it starts with a group or with a path below which GitLab is served, and perch
// does not send the token to guessed paths.
func (c *Client) describeGitLabBasePath() string {
	u, err := url.Parse(c.Target.URL)
	if err != nil || c.Target.Format != notify.GitLab || strings.Contains(u.Path, "/api/v4/projects/") {
		return ""
	}
	base, project, _ := strings.Cut(strings.TrimSuffix(strings.Trim(u.Path, "/"), ".git"), "/")
	if !strings.Contains(project, "/") {
		return ""
	}
	return fmt.Sprintf("; if GitLab is served below a path such as /%s, use the project's API URL instead: %s://%s/%[1]s/api/v4/projects/%[4]s",
		base, u.Scheme, u.Host, url.PathEscape(project))
}
