package commitstatus

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/wait"
)

const (
	maxErrorMessageBytes = 300
	// These bound the delay after a rate limit. GitHub asks for at least a minute if it names no time, and its limits
	// reset hourly (https://docs.github.com/rest/using-the-rest-api/rate-limits-for-the-rest-api).
	defaultRateLimitDelay = time.Minute
	maxRateLimitDelay     = time.Hour
)

// tokenRequirements describes the least token that may set a status.
var tokenRequirements = map[string]string{
	notify.GitHub:  `the token needs the permission "Commit statuses: write", or the scope repo:status`,
	notify.GitLab:  "the token needs the scope api and a role that may run pipelines on the branch",
	notify.Gitea:   "the token needs the scope write:repository and a user with write access",
	notify.Forgejo: "the token needs the scope write:repository and a user with write access",
}

var gitLabNotFoundPattern = regexp.MustCompile(`^404 .+ Not Found$`)

// responseError is a response with an HTTP error status.
type responseError struct {
	code int
	// message is the host's explanation, and hint is perch's advice.
	message, hint string
	// basePathHint is a suffix for a response that may have come from another application on the same host.
	basePathHint string
	// isRejected is true if the same status would be rejected again.
	isRejected bool
	// isMissing is true if the host does not show the repository or the commit.
	isMissing  bool
	retryAfter time.Duration
}

func (e *responseError) Error() string {
	text := fmt.Sprintf("server returned %d %s", e.code, http.StatusText(e.code))
	if e.message != "" {
		text += ": " + e.message
	}
	if e.hint != "" {
		text += "; " + e.hint
	}
	return text + e.basePathHint
}

func (c *Client) newResponseError(method string, response *http.Response, message string) error {
	code := response.StatusCode
	e := &responseError{code: code, message: message, retryAfter: parseDelay(response, message)}
	// GitLab's API explains its errors, and names what it has not found, as in "404 Project Not Found".
	isUnexplained := message == "" || (code == http.StatusNotFound && !gitLabNotFoundPattern.MatchString(message))
	if isUnexplained && code < http.StatusInternalServerError && e.retryAfter == 0 {
		e.basePathHint = c.describeGitLabBasePath()
	}
	switch {
	case e.retryAfter > 0:
		e.hint = "the server asks for a delay of " + e.retryAfter.String()
	case code/100 == 3:
		e.hint = "redirects are not followed; configure the repository's current URL"
	case code == http.StatusUnauthorized:
		e.hint = "the token is invalid or has expired"
		return secretfile.WithRotationHint(e, c.Target.BearerTokenFile)
	case code == http.StatusForbidden:
		e.hint = tokenRequirements[c.Target.Format]
	case code == http.StatusNotFound || strings.Contains(message, "No commit found"):
		e.isMissing = true
		e.hint = "check the repository's URL, that the commit has been pushed to it, and that the token has access to it"
	case code == http.StatusBadRequest || code == http.StatusUnprocessableEntity:
		e.isRejected = method == http.MethodPost
	}
	return e
}

// parseDelay returns the time for which the host does not want another request, or 0.
func parseDelay(response *http.Response, message string) time.Duration {
	header := response.Header
	if delay := wait.ParseRetryAfter(header, maxRateLimitDelay); delay > 0 {
		return delay
	}
	if response.StatusCode != http.StatusForbidden && response.StatusCode != http.StatusTooManyRequests {
		return 0
	}
	now, err := http.ParseTime(header.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	if reset, err := strconv.ParseInt(header.Get("X-RateLimit-Reset"), 10, 64); err == nil && header.Get("X-RateLimit-Remaining") == "0" {
		return min(max(time.Unix(reset, 0).Sub(now), 0), maxRateLimitDelay) + time.Second
	}
	if response.StatusCode == http.StatusTooManyRequests || strings.Contains(strings.ToLower(message), "rate limit") {
		return defaultRateLimitDelay
	}
	return 0
}

// extractMessage returns the explanation in a JSON error response. The hosts use strings, lists and objects for it.
func extractMessage(body []byte) string {
	var fields map[string]any
	if json.Unmarshal(body, &fields) != nil {
		return ""
	}
	var parts []string
	for _, key := range []string{"message", "error", "errors", "error_description"} {
		if value := fields[key]; value != nil {
			parts = append(parts, fmt.Sprint(value))
		}
	}
	return strings.Join(parts, ": ")
}

// redactToken makes text from the host safe to log. Gitea, for example, has quoted unknown tokens in its errors.
func redactToken(text, token string) string {
	return sanitize.Message(strings.ReplaceAll(text, token, "[token]"), maxErrorMessageBytes)
}

func asResponseError(err error) responseError {
	if failure, ok := errors.AsType[*responseError](err); ok {
		return *failure
	}
	return responseError{}
}

func isRejected(err error) bool { return asResponseError(err).isRejected }

// RetryAfter returns the delay that the host has requested with an error, or 0.
func RetryAfter(err error) time.Duration { return asResponseError(err).retryAfter }

// IsPermanent reports whether an error persists until the token, the URL or the status is changed.
func IsPermanent(err error) bool {
	failure := asResponseError(err)
	// GitLab responds with 409 while another update of the commit's statuses is in progress.
	isTemporary := failure.code == 0 || failure.code >= http.StatusInternalServerError || failure.code == http.StatusConflict
	return !isTemporary && failure.retryAfter == 0
}
