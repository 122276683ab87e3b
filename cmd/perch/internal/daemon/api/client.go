package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/perch-gitops/perch/internal/httpserver"
	"github.com/perch-gitops/perch/sync/control"
)

const (
	answerBytes = 8 << 20
	dialWait    = 5 * time.Second
)

// ErrNoAgent means that nobody answers at the socket.
var ErrNoAgent = errors.New("no agent answers")

// ErrSilent means that the agent is there but does not respond.
var ErrSilent = errors.New("did not answer to the end")

// ErrRefused means that the agent refused a command, since it would not have the desired effect.
var ErrRefused = errors.New("refused")

// Client sends requests to the agent's socket, each over its own connection.
type Client struct {
	path string
	http *http.Client
}

// Dial returns a client. It does not connect yet.
func Dial(path string) *Client {
	dialer := &net.Dialer{Timeout: dialWait}
	return &Client{path: path, http: &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialer.DialContext(ctx, "unix", path)
		},
	}}}
}

// Sync makes the agent poll Git. Without wait it returns nil once the agent has accepted. With wait it returns the result of
// the first sync that begins after the call. If the context ends, the sync goes on.
//
// How adds options: Alone or PutBack. Agents of older versions may not know them.
func (c *Client) Sync(ctx context.Context, wait bool, how ...string) (*Result, error) {
	path := "/v1/sync?"
	for _, flag := range how {
		path += flag + "=true&"
	}
	if !wait {
		return nil, c.ask(ctx, http.MethodPost, path, nil, false, new(accepted))
	}
	result := &Result{}
	if err := c.ask(ctx, http.MethodPost, path, nil, true, result); err != nil {
		return nil, err
	}
	if result.Outcome == "" {
		return nil, fmt.Errorf("the agent at %s answered with something else than a result", c.path)
	}
	return result, nil
}

// The options of Client.Sync.
const (
	Alone   = "alone"   // do not wait for a rollout slot
	PutBack = "putBack" // undo manual changes, versions of the control plane included
)

// Do carries out a command: hold, release, retry or rollback. With wait the response has the result of the next sync.
func (c *Client) Do(ctx context.Context, what string, order Request, wait bool) (Response, error) {
	body, err := json.Marshal(order)
	if err != nil {
		return Response{}, err
	}
	var answer Response
	err = c.ask(ctx, http.MethodPost, "/v1/"+what+"?", body, wait, &answer)
	return answer, err
}

// Get reads status or history.
func (c *Client) Get(ctx context.Context, what string, into any) error {
	return c.ask(ctx, http.MethodGet, "/v1/"+what, nil, false, into)
}

// Watch calls show with each new status until the context ends, the agent stops or show returns an error.
func (c *Client) Watch(ctx context.Context, show func(json.RawMessage) error) error {
	answer, err := c.send(ctx, http.MethodGet, "/v1/status?watch=true", nil)
	if err != nil {
		return c.explain(ctx, err)
	}
	defer answer.Body.Close() //nolint:errcheck // it was read
	if answer.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(answer.Body, answerBytes))
		return c.refused(answer, text)
	}
	for decoder := json.NewDecoder(answer.Body); ; {
		var status json.RawMessage
		if err := decoder.Decode(&status); err != nil {
			return c.explain(ctx, err)
		}
		if err := show(status); err != nil {
			return err
		}
	}
}

func (c *Client) send(ctx context.Context, method, path string, body []byte) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://perch"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set(operatorHeader, control.Operator())
	return c.http.Do(request)
}

// ask decodes the response to one request. Only a request that waits for a sync may take long; its path takes one more
// parameter.
func (c *Client) ask(ctx context.Context, method, path string, body []byte, wait bool, into any) error {
	asking := ctx
	if wait {
		path += "wait=true"
	} else {
		var cancel context.CancelFunc
		asking, cancel = context.WithTimeout(ctx, httpserver.AnswerWait)
		defer cancel()
	}
	answer, err := c.send(asking, method, path, body)
	if err != nil {
		return c.explain(ctx, err)
	}
	defer answer.Body.Close() //nolint:errcheck // it was read
	text, err := io.ReadAll(io.LimitReader(answer.Body, answerBytes))
	if err != nil {
		return c.explain(ctx, err)
	}
	if answer.StatusCode != http.StatusOK && (wait || answer.StatusCode != http.StatusAccepted) {
		return c.refused(answer, text)
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("the agent at %s answered with something else than a result: %.100q", c.path, text)
	}
	return nil
}

// explain adds what to do about an agent that does not respond.
func (c *Client) explain(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("stopped waiting for the agent, whose sync goes on: %w", ctx.Err())
	case errors.Is(err, os.ErrPermission):
		return fmt.Errorf("the agent at %s answers root only: try again with sudo", c.path)
	case errors.Is(err, os.ErrNotExist), errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%w at %s: is it running? systemctl status perch; `perch once` syncs without it", ErrNoAgent, c.path)
	}
	return fmt.Errorf("the agent at %s %w: %w; it may have stopped: systemctl status perch", c.path, ErrSilent, err)
}

func (c *Client) refused(answer *http.Response, text []byte) error {
	var said errorBody
	if json.Unmarshal(text, &said) != nil || said.Error == "" {
		said.Error = strings.TrimSpace(fmt.Sprintf("%.200q", text))
	}
	if answer.StatusCode == http.StatusConflict {
		return fmt.Errorf("%w: %s", ErrRefused, said.Error)
	}
	return fmt.Errorf("the agent at %s says %s: %s", c.path, answer.Status, said.Error)
}
