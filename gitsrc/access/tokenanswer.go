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

const maxTokenBytes = 256 << 10 // of the answer that holds a token; it is 1 KB or so

func (a *Access) readToken(resp *http.Response) (installation, error) {
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxTokenBytes))
	if err != nil {
		return installation{}, err
	}
	var answer struct {
		Token   string    `json:"token"`
		Expires time.Time `json:"expires_at"`
		Message string    `json:"message"`
	}
	unreadable := json.Unmarshal(body, &answer) != nil // as it is if it was cut
	where := resp.Request.URL.Host
	switch {
	case resp.StatusCode != http.StatusCreated:
		return installation{}, refusal(resp, a.Redact(answer.Message))
	case unreadable || answer.Token == "" || strings.ContainsFunc(answer.Token, sanitize.IsControl):
		return installation{}, fmt.Errorf("%s answers 201, but with no token: is source.auth.githubApp.apiURL right?", where)
	}
	a.secrets.remember(tokenUser, answer.Token)
	if time.Until(answer.Expires) <= 0 {
		return installation{}, fmt.Errorf("%s gives a token that ends before it begins: is this node's clock right?", where)
	}
	return installation{token: answer.Token, expires: answer.Expires}, nil
}

// refusal says what to do about a status.
func refusal(resp *http.Response, message string) error {
	var next string
	switch resp.StatusCode {
	case http.StatusMovedPermanently, http.StatusFound, http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
		next = "it redirects, which is not followed; check apiURL"
	case http.StatusUnauthorized:
		next = "check appID, whether privateKeyFile is one of this App's keys, and this node's clock"
	case http.StatusForbidden, http.StatusTooManyRequests:
		next = "the installation may be suspended, or ask too often"
	case http.StatusNotFound:
		next = "check installationID and apiURL, and that the App is still installed"
	case http.StatusUnprocessableEntity:
		next = "give the App read access to the repository's contents"
	default:
		next = "it is tried again with the next poll"
	}
	text := fmt.Sprintf("%s answers %d: %s", resp.Request.URL.Host, resp.StatusCode, next)
	if message = sanitize.Text(message, 200); message != "" {
		text += "; it says: " + message
	}
	return errors.New(text)
}
