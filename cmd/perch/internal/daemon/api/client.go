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
	maxResponseBytes = 8 << 20
	dialTimeout      = 5 * time.Second
)

// ErrNoAgent indicates that no agent is listening on the socket.
var ErrNoAgent = errors.New("no agent is listening")

// ErrNoResponse indicates that the agent's socket exists but the agent did not send a complete response.
var ErrNoResponse = errors.New("did not send a complete response")

// ErrRefused indicates that the agent refused a command because it would not have the desired effect.
var ErrRefused = errors.New("refused")

// Client sends requests to the agent's socket, each over its own connection.
type Client struct {
	path string
	http *http.Client
}

// NewClient returns a client for the socket at path. It does not connect until the first request.
func NewClient(path string) *Client {
	dialer := &net.Dialer{Timeout: dialTimeout}
	return &Client{path: path, http: &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialer.DialContext(ctx, "unix", path)
		},
	}}}
}

// Sync requests an immediate sync. If wait is false, it returns a nil result once the agent has accepted the request.
// Otherwise it returns the result of the first sync that starts after the call. Canceling ctx does not cancel the sync.
//
// The valid options are OptionSkipSlot and OptionRepairDrift.
func (c *Client) Sync(ctx context.Context, wait bool, options ...string) (*Result, error) {
	path := "/v1/sync?"
	for _, option := range options {
		path += option + "=true&"
	}
	if !wait {
		return nil, c.doJSON(ctx, http.MethodPost, path, nil, false, new(acceptedResponse))
	}
	result := &Result{}
	if err := c.doJSON(ctx, http.MethodPost, path, nil, true, result); err != nil {
		return nil, err
	}
	if result.Outcome == "" {
		return nil, fmt.Errorf("unexpected response from the agent at %s", c.path)
	}
	return result, nil
}

// These options can be passed to Client.Sync.
const (
	// OptionSkipSlot syncs without waiting for a rollout slot.
	OptionSkipSlot = "alone"
	// OptionRepairDrift reverts manual edits, including changes to control plane versions.
	OptionRepairDrift = "putBack"
)

// Do runs a command (hold, release, retry or rollback). If wait is true, the response includes the result of the next
// sync.
func (c *Client) Do(ctx context.Context, command string, request Request, wait bool) (Response, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return Response{}, err
	}
	var response Response
	err = c.doJSON(ctx, http.MethodPost, "/v1/"+command+"?", body, wait, &response)
	return response, err
}

// Get fetches a resource ("status" or "history") and decodes it into out.
func (c *Client) Get(ctx context.Context, resource string, out any) error {
	return c.doJSON(ctx, http.MethodGet, "/v1/"+resource, nil, false, out)
}

// IsListening reports whether an agent has the socket open, even if it does not respond.
func (c *Client) IsListening(ctx context.Context) bool {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "unix", c.path)
	return err == nil && conn.Close() == nil
}

// Watch calls onStatus for each status update until ctx is canceled, the agent stops or onStatus returns an error.
func (c *Client) Watch(ctx context.Context, onStatus func(json.RawMessage) error) error {
	response, err := c.sendRequest(ctx, http.MethodGet, "/v1/status?watch=true", nil)
	if err != nil {
		return c.wrapConnectionError(ctx, err)
	}
	defer response.Body.Close() //nolint:errcheck // The body is only read.
	if response.StatusCode != http.StatusOK {
		data, _ := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
		return c.responseError(response, data)
	}
	for decoder := json.NewDecoder(response.Body); ; {
		var status json.RawMessage
		if err := decoder.Decode(&status); err != nil {
			return c.wrapConnectionError(ctx, err)
		}
		if err := onStatus(status); err != nil {
			return err
		}
	}
}

func (c *Client) sendRequest(ctx context.Context, method, path string, body []byte) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://perch"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set(operatorHeader, control.CurrentUser())
	return c.http.Do(request)
}

// doJSON sends one request and decodes the response into out. If wait is true, it appends wait=true to the path and
// applies no timeout, because a sync can take arbitrarily long.
func (c *Client) doJSON(ctx context.Context, method, path string, body []byte, wait bool, out any) error {
	requestCtx := ctx
	if wait {
		path += "wait=true"
	} else {
		var cancel context.CancelFunc
		requestCtx, cancel = context.WithTimeout(ctx, httpserver.WriteTimeout)
		defer cancel()
	}
	response, err := c.sendRequest(requestCtx, method, path, body)
	if err != nil {
		return c.wrapConnectionError(ctx, err)
	}
	defer response.Body.Close() //nolint:errcheck // The body is only read.
	data, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	if err != nil {
		return c.wrapConnectionError(ctx, err)
	}
	if response.StatusCode != http.StatusOK && (wait || response.StatusCode != http.StatusAccepted) {
		return c.responseError(response, data)
	}
	if err := json.Unmarshal(data, out); err != nil {
		return fmt.Errorf("unexpected response from the agent at %s: %.100q", c.path, data)
	}
	return nil
}

// wrapConnectionError adds a troubleshooting hint to a connection error.
func (c *Client) wrapConnectionError(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("stopped waiting for the agent (the sync continues): %w", ctx.Err())
	case errors.Is(err, os.ErrPermission):
		return fmt.Errorf("permission denied: only root can connect to the agent at %s; retry with sudo", c.path)
	case errors.Is(err, os.ErrNotExist), errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%w at %s: check `systemctl status perch`, or run `perch once` to sync without the agent", ErrNoAgent, c.path)
	}
	return fmt.Errorf("the agent at %s %w: %w; it may have stopped, check `systemctl status perch`", c.path, ErrNoResponse, err)
}

func (c *Client) responseError(response *http.Response, data []byte) error {
	var payload errorResponse
	if json.Unmarshal(data, &payload) != nil || payload.Error == "" {
		payload.Error = strings.TrimSpace(fmt.Sprintf("%.200q", data))
	}
	if response.StatusCode == http.StatusConflict {
		return fmt.Errorf("%w: %s", ErrRefused, payload.Error)
	}
	return fmt.Errorf("the agent at %s returned %s: %s", c.path, response.Status, payload.Error)
}
