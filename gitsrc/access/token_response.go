package access

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// maxTokenResponseBytes limits the size of a token response, which is typically about 1 KB.
const maxTokenResponseBytes = 256 << 10

func (a *Access) parseTokenResponse(resp *http.Response) (installationToken, error) {
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxTokenResponseBytes))
	if err != nil {
		return installationToken{}, err
	}
	var payload struct {
		Token   string    `json:"token"`
		Expires time.Time `json:"expires_at"`
		Message string    `json:"message"`
	}
	// A truncated response also fails to parse.
	isMalformed := json.Unmarshal(body, &payload) != nil
	host := resp.Request.URL.Host
	switch {
	case resp.StatusCode != http.StatusCreated:
		return installationToken{}, newTokenStatusError(resp, a.Redact(payload.Message))
	case isMalformed || payload.Token == "" || strings.ContainsFunc(payload.Token, sanitize.IsControl):
		return installationToken{}, fmt.Errorf("%s returned status 201 without a token: check source.auth.githubApp.apiURL", host)
	}
	a.secrets.add(defaultTokenUsername, payload.Token)
	if time.Until(payload.Expires) <= 0 {
		return installationToken{}, fmt.Errorf("%s returned a token that has already expired: check this node's clock", host)
	}
	return installationToken{token: payload.Token, expiresAt: payload.Expires}, nil
}

// newTokenStatusError returns an error with a remediation hint for a failed token request.
func newTokenStatusError(resp *http.Response, message string) error {
	var hint string
	switch resp.StatusCode {
	case http.StatusMovedPermanently, http.StatusFound, http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
		hint = "redirects are not followed; check apiURL"
	case http.StatusUnauthorized:
		hint = "check appID, that privateKeyFile is a key of this App, and this node's clock"
	case http.StatusForbidden, http.StatusTooManyRequests:
		hint = "the installation may be suspended or rate limited"
	case http.StatusNotFound:
		hint = "check installationID and apiURL, and that the App is still installed"
	case http.StatusUnprocessableEntity:
		hint = "grant the App read access to the repository contents"
	default:
		hint = "will retry on the next poll"
	}
	text := fmt.Sprintf("%s returned status %d: %s", resp.Request.URL.Host, resp.StatusCode, hint)
	if message = sanitize.Text(message, 200); message != "" {
		text += "; server message: " + message
	}
	if resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusNotFound {
		return &AppRejectedError{text: text}
	}
	return errors.New(text)
}

// AppRejectedError reports that GitHub does not accept an App's key or installation.
type AppRejectedError struct{ text string }

func (e *AppRejectedError) Error() string { return e.text }
