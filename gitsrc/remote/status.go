package remote

import (
	"fmt"
	"io"
	"mime"
	"net/http"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/wait"
)

// MaxRetryAfter is the longest Retry-After delay that is honored.
const MaxRetryAfter = time.Hour

// StatusError is an HTTP response other than 200 OK.
type StatusError struct {
	Code int
	// RetryAfter is the delay that the server requested, capped at MaxRetryAfter. It is zero if there was none.
	RetryAfter time.Duration
	// Text holds up to 200 bytes of the response body if the body is plain text.
	Text string
}

func (e *StatusError) Error() string {
	text := e.describeStatus()
	if e.RetryAfter > 0 {
		text += fmt.Sprintf("; retry after %s", e.RetryAfter)
	}
	if e.Text != "" {
		text += "; server message: " + e.Text
	}
	return text
}

func (e *StatusError) describeStatus() string {
	status := strings.TrimSpace(fmt.Sprintf("%d %s", e.Code, http.StatusText(e.Code)))
	switch {
	case e.Code == http.StatusUnauthorized:
		return fmt.Sprintf("credentials are missing or invalid (%s): check source.auth", status)
	case e.Code == http.StatusForbidden:
		return fmt.Sprintf("access to the repository is denied (%s): check source.auth", status)
	case e.Code == http.StatusNotFound, e.Code == http.StatusGone:
		return fmt.Sprintf("repository not found (%s): "+
			"check source.url, and also source.auth because many hosts return this status if access is denied", status)
	case e.Code == http.StatusTooManyRequests:
		return fmt.Sprintf("rate limited by the server (%s)", status)
	case e.Code == http.StatusProxyAuthRequired:
		return fmt.Sprintf("proxy credentials are missing or invalid (%s): check HTTPS_PROXY in the service environment", status)
	case e.Code >= 300 && e.Code < 400:
		return fmt.Sprintf("server returned a redirect that was not followed (%s): check source.url", status)
	case e.Code >= 500:
		return fmt.Sprintf("server error (%s): will retry; check the server's logs if this persists", status)
	}
	return fmt.Sprintf("unexpected response status %s: check source.url", status)
}

// newStatusError builds a StatusError from a response. It reads a short body to the end so that the connection can be
// reused.
func newStatusError(resp *http.Response, body io.Reader) *StatusError {
	e := &StatusError{Code: resp.StatusCode, RetryAfter: wait.ParseRetryAfter(resp.Header, MaxRetryAfter)}
	text, _ := io.ReadAll(io.LimitReader(body, 8<<10))
	if parseMediaType(resp.Header) == "text/plain" {
		e.Text = sanitize.Text(string(text), 200)
	}
	return e
}

func parseMediaType(h http.Header) string {
	t, _, err := mime.ParseMediaType(h.Get("Content-Type"))
	if err != nil {
		return ""
	}
	return t
}
