package commitstatus

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/secretfile"
)

const (
	defaultRequestTimeout = 10 * time.Second
	maxResponseBytes      = 4 << 20
)

// Client reads and writes the statuses with one name in one repository. Its errors never contain the token.
type Client struct {
	// Target must be a valid target for commit statuses.
	Target notify.Config
	// Name is the name of the statuses.
	Name string
	// Token is used instead of Target.BearerTokenFile if it is set.
	Token string
	// Link is the page to which the statuses link. It may be empty.
	Link    string
	Version string
	// Transport overrides the HTTP transport if it is not nil.
	Transport http.RoundTripper
}

// hostStatus is the status that the host has stored for a commit.
type hostStatus struct {
	Status
	// job holds the status on GitLab. strayJobs are older jobs with the same name that are still open, because a reporter
	// has moved on to a newer pipeline.
	job       gitLabJob
	strayJobs []gitLabJob
}

// Get returns the status of a commit. Its State is empty if the commit has none.
func (c *Client) Get(ctx context.Context, commit string) (Status, error) {
	current, err := c.read(ctx, commit)
	return current.Status, err
}

func (c *Client) read(ctx context.Context, commit string) (status hostStatus, err error) {
	if c.Target.Format == notify.GitLab {
		status, err = c.getFromGitLab(ctx, commit)
	} else {
		status.Status, err = c.getFromGitHubOrGitea(ctx, commit)
	}
	if err != nil {
		return hostStatus{}, fmt.Errorf("read status %s of commit %s: %w", c.Name, sanitize.ShortHash(commit), err)
	}
	return status, nil
}

// set replaces the current status with one that adapt has returned.
func (c *Client) set(ctx context.Context, commit string, current hostStatus, status Status) (err error) {
	if c.Target.Format == notify.GitLab {
		err = c.setOnGitLab(ctx, commit, status, current.job)
	} else {
		err = c.setOnGitHubOrGitea(ctx, commit, status)
	}
	if err != nil {
		return fmt.Errorf("set status %s of commit %s: %w", c.Name, sanitize.ShortHash(commit), err)
	}
	return nil
}

// adapt returns a status as the host will store it.
func (c *Client) adapt(status Status) Status {
	// GitHub rejects characters that take four bytes in UTF-8 (https://github.com/ouzi-dev/commit-status-updater/issues/526).
	status.Description = strings.Map(func(r rune) rune {
		if r > 0xFFFF {
			return '\uFFFD'
		}
		return r
	}, status.Description)
	maxBytes := maxGitLabDescriptionBytes
	switch {
	case c.Target.Format == notify.GitHub:
		maxBytes = maxGitHubDescriptionBytes
	case c.Target.Format == notify.GitLab && status.State == Pending:
		status = adaptPendingToGitLab(status)
	}
	status.Description = sanitize.Message(status.Description, maxBytes)
	return status
}

// canReplace reports whether the host allows a transition.
func (c *Client) canReplace(current, next Status) bool {
	return c.Target.Format != notify.GitLab || canReplaceOnGitLab(current, next)
}

// do sends a request to a path below the repository's endpoint, and decodes the response into out unless it is nil. The
// token and the CA file are read each time, so that they can be rotated.
func (c *Client) do(ctx context.Context, method, path string, body, out any) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.Target.Timeout.Duration, defaultRequestTimeout))
	defer cancel()
	token, err := c.readToken()
	if err != nil {
		return err
	}
	request, err := c.newRequest(ctx, method, path, body)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	client, err := c.Target.NewClient()
	if err != nil {
		return err
	}
	if c.Transport != nil {
		client.Transport = c.Transport
	}
	defer client.CloseIdleConnections()
	response, err := client.Do(request)
	if err != nil {
		// An error about a malformed response quotes it.
		return fmt.Errorf("%s: %s", request.URL.Host, redactToken(notify.RedactURL(err).Error(), token))
	}
	defer response.Body.Close() //nolint:errcheck // The body is only read.
	data, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	switch {
	case response.StatusCode/100 != 2:
		return c.newResponseError(method, response, redactToken(extractMessage(data), token))
	case out == nil:
		return nil
	case err != nil || json.Unmarshal(data, out) != nil:
		return fmt.Errorf("%s did not return a complete %s API response; check the URL and the kind of host%s",
			request.URL.Host, c.Target.Format, c.describeGitLabBasePath())
	}
	return nil
}

func (c *Client) newRequest(ctx context.Context, method, path string, body any) (*http.Request, error) {
	endpoint, err := c.Target.RepositoryEndpoint()
	if err != nil {
		return nil, err
	}
	var content []byte
	if body != nil {
		if content, err = json.Marshal(body); err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, endpoint+path, bytes.NewReader(content))
	if err != nil {
		return nil, notify.RedactURL(err)
	}
	request.Header.Set("Accept", "application/json")
	request.Header.Set("User-Agent", "perch/"+c.Version)
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	return request, nil
}

func (c *Client) readToken() (string, error) {
	if c.Token != "" {
		return c.Token, nil
	}
	token, err := secretfile.ReadToken(c.Target.BearerTokenFile)
	if err != nil {
		return "", fmt.Errorf("bearerTokenFile: %w", err)
	}
	return string(token), nil
}
