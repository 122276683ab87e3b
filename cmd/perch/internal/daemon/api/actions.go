package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/control"
)

// Request is the body of a POST request. The route determines which fields are used.
type Request struct {
	Pod       string                `json:"pod,omitempty"`
	Reason    string                `json:"reason,omitempty"`
	Digest    string                `json:"digest,omitempty"`
	To        string                `json:"to,omitempty"`
	Overrides []nodeselect.Override `json:"overrides,omitempty"`
	Alone     bool                  `json:"alone,omitempty"`
	KeepPods  bool                  `json:"keepPods,omitempty"`
}

// operatorHeader carries the operator's name.
const operatorHeader = "Perch-Operator"

// Response describes the effect of a command. If the client set wait=true, it also holds the result of the next sync.
type Response struct {
	control.CommandResult
	Result *Result `json:"result,omitempty"`
}

const maxRequestBytes = 64 << 10

// commandFunc executes a request. The node carries the operator's name, which is stored in its records.
type commandFunc func(control.Node, Request) (control.CommandResult, error)

func (h handler) commands() map[string]commandFunc {
	return map[string]commandFunc{
		"/v1/hold":    func(n control.Node, req Request) (control.CommandResult, error) { return n.Hold(req.Pod, req.Reason) },
		"/v1/release": func(n control.Node, req Request) (control.CommandResult, error) { return n.Release(req.Pod) },
		"/v1/release-maintenance": func(n control.Node, req Request) (control.CommandResult, error) {
			return n.ReleaseMaintenance(req.Reason)
		},
		"/v1/rollback": func(n control.Node, req Request) (control.CommandResult, error) {
			return n.Rollback(req.To, req.Reason, req.Overrides)
		},
		"/v1/restart": func(n control.Node, req Request) (control.CommandResult, error) {
			return n.Restart(req.Pod, req.Reason, req.Alone)
		},
		"/v1/cancel-restart": func(n control.Node, _ Request) (control.CommandResult, error) { return n.CancelRestart() },
		"/v1/retry": func(n control.Node, req Request) (control.CommandResult, error) {
			result, err := n.Retry(req.Digest)
			if err == nil {
				h.RetryImages()
			}
			return result, err
		},
	}
}

// newCommandHandler returns a handler that runs a command and then requests a sync, so that the status is updated
// promptly.
func (h handler) newCommandHandler(run commandFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		params, ok := parseBoolParams(w, r, "wait")
		if !ok {
			return
		}
		node, request, ok := h.readRequest(w, r)
		if !ok {
			return
		}
		result, err := run(node, request)
		switch {
		case errors.As(err, new(*control.ConflictError)):
			writeJSON(w, http.StatusConflict, errorResponse{err.Error()})
			return
		case err != nil:
			writeJSON(w, http.StatusInternalServerError, errorResponse{err.Error()})
			return
		}
		// Subscribe only after the command has run, because a sync that started earlier may have missed its effect.
		waiter := h.Syncs.subscribe()
		defer h.Syncs.unsubscribe(waiter)
		// Only a rollback sets a target. It restarts any sync that is in progress.
		if result.Target != nil {
			h.RecheckHolds()
		}
		h.RequestSync()
		response := Response{CommandResult: result}
		if params["wait"] {
			if response.Result = awaitResult(w, r, waiter); response.Result == nil {
				return
			}
		}
		writeJSON(w, http.StatusOK, response)
	})
}

// readRequest returns the node with the operator's name, and the body. If that is invalid, it writes an error response and returns false.
func (h handler) readRequest(w http.ResponseWriter, r *http.Request) (node control.Node, request Request, ok bool) {
	decoder := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequestBytes))
	decoder.DisallowUnknownFields()
	// The body is optional, so io.EOF is not an error.
	if err := decoder.Decode(&request); err != nil && !errors.Is(err, io.EOF) {
		writeJSON(w, http.StatusBadRequest, errorResponse{fmt.Sprintf("invalid request body: %v", err)})
		return node, request, false
	}
	node = h.Node
	node.Operator = sanitize.Text(r.Header.Get(operatorHeader), 64)
	return node, request, true
}
