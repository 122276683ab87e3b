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

// Request is the body of a POST. Which fields count depends on the path.
type Request struct {
	Pod       string                `json:"pod,omitempty"`
	Reason    string                `json:"reason,omitempty"`
	Digest    string                `json:"digest,omitempty"`
	To        string                `json:"to,omitempty"`
	Overrides []nodeselect.Override `json:"overrides,omitempty"`
}

// operatorHeader names the operator. It is no field of Request, since agents of older versions refuse unknown fields.
const operatorHeader = "Perch-Operator"

// Response says what was done. If the client waits, it has the result of the next sync.
type Response struct {
	control.Done
	Result *Result `json:"result,omitempty"`
}

const maxRequestBytes = 64 << 10

// command carries out a request on a node that knows the operator's name, for its records.
type command func(control.Node, Request) (control.Done, error)

func (h handler) actions() map[string]command {
	return map[string]command{
		"/v1/hold":     func(n control.Node, o Request) (control.Done, error) { return n.Hold(o.Pod, o.Reason) },
		"/v1/release":  func(n control.Node, o Request) (control.Done, error) { return n.Release(o.Pod) },
		"/v1/rollback": func(n control.Node, o Request) (control.Done, error) { return n.Rollback(o.To, o.Reason, o.Overrides) },
		"/v1/retry": func(n control.Node, o Request) (control.Done, error) {
			done, err := n.Retry(o.Digest)
			if err == nil {
				h.RetryImages()
			}
			return done, err
		},
	}
}

// action carries out a command and requests a sync, so that the status is soon up to date.
func (h handler) action(act command) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		is, ok := boolParameters(w, r, "wait")
		if !ok {
			return
		}
		var request Request
		decoder := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequestBytes))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(&request); err != nil && !errors.Is(err, io.EOF) { // the body is optional
			writeJSON(w, http.StatusBadRequest, errorBody{fmt.Sprintf("the request's body is not valid: %v", err)})
			return
		}
		node := h.Node
		node.By = sanitize.Text(r.Header.Get(operatorHeader), 64)
		done, err := act(node, request)
		switch {
		case errors.As(err, new(*control.ConflictError)):
			writeJSON(w, http.StatusConflict, errorBody{err.Error()})
			return
		case err != nil:
			writeJSON(w, http.StatusInternalServerError, errorBody{err.Error()})
			return
		}
		waiter := h.Syncs.subscribe() // only now: a sync that began meanwhile may have missed it
		defer h.Syncs.unsubscribe(waiter)
		if done.Target != nil { // a rollback: a sync in progress begins anew for it
			h.RecheckHolds()
		}
		h.RequestSync()
		response := Response{Done: done}
		if is["wait"] {
			if response.Result = await(w, r, waiter); response.Result == nil {
				return
			}
		}
		writeJSON(w, http.StatusOK, response)
	})
}
