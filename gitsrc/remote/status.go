package remote

import (
	"fmt"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// MaxRetryAfter bounds a server's Retry-After.
const MaxRetryAfter = time.Hour

// StatusError is an HTTP response other than 200 OK.
type StatusError struct {
	Code       int
	RetryAfter time.Duration // for how long the server wants no requests, at most MaxRetryAfter; zero if it does not say
	Text       string        // the beginning of what it says, at most 200 bytes, where that is plain text
}

func (e *StatusError) Error() string {
	text := e.meaning()
	if e.RetryAfter > 0 {
		text += fmt.Sprintf("; it asks to be left alone for %s", e.RetryAfter)
	}
	if e.Text != "" {
		text += "; it says: " + e.Text
	}
	return text
}

func (e *StatusError) meaning() string {
	status := strings.TrimSpace(fmt.Sprintf("%d %s", e.Code, http.StatusText(e.Code)))
	switch {
	case e.Code == http.StatusUnauthorized:
		return fmt.Sprintf("the server asks for credentials, or refuses these (%s): check source.auth", status)
	case e.Code == http.StatusForbidden:
		return fmt.Sprintf("the server does not let these credentials read the repository (%s): check source.auth", status)
	case e.Code == http.StatusNotFound, e.Code == http.StatusGone:
		return fmt.Sprintf("the server has no such repository (%s): check source.url, and source.auth, since many hosts answer so where one may not look", status)
	case e.Code == http.StatusTooManyRequests:
		return fmt.Sprintf("the server is asked too often (%s)", status)
	case e.Code == http.StatusProxyAuthRequired:
		return fmt.Sprintf("the proxy asks for credentials, or refuses these (%s): check HTTPS_PROXY of this service", status)
	case e.Code >= 300 && e.Code < 400:
		return fmt.Sprintf("the server sends us elsewhere and not on (%s): check source.url", status)
	case e.Code >= 500:
		return fmt.Sprintf("the server fails (%s): it is tried again; look into its own log if this lasts", status)
	}
	return fmt.Sprintf("the server answers with %s: check source.url", status)
}

// statusError reads what an answer says about itself. Reading all of a short one lets its connection be used again.
func statusError(resp *http.Response, body io.Reader) *StatusError {
	e := &StatusError{Code: resp.StatusCode, RetryAfter: retryAfter(resp.Header, time.Now())}
	text, _ := io.ReadAll(io.LimitReader(body, 8<<10))
	if mediaType(resp.Header) == "text/plain" {
		e.Text = sanitize.Text(string(text), 200)
	}
	return e
}

// retryAfter reads seconds or a date (RFC 9110, 10.2.3). A date is compared with the server's own clock where it tells it.
func retryAfter(h http.Header, now time.Time) time.Duration {
	value := strings.TrimSpace(h.Get("Retry-After"))
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return min(time.Duration(seconds)*time.Second, MaxRetryAfter)
	}
	when, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	if date, err := http.ParseTime(h.Get("Date")); err == nil {
		now = date
	}
	return max(0, min(when.Sub(now), MaxRetryAfter))
}

func mediaType(h http.Header) string {
	t, _, err := mime.ParseMediaType(h.Get("Content-Type"))
	if err != nil {
		return ""
	}
	return t
}
