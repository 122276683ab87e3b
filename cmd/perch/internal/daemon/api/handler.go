package api

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/perch-gitops/perch/internal/httpserver"
)

// acceptedResponse is the response to a sync request that does not wait for the result.
type acceptedResponse struct {
	Accepted bool `json:"accepted"`
}

// errorResponse is the response to a request that failed.
type errorResponse struct {
	Error string `json:"error"`
}

type handler struct{ Options }

func newHandler(o Options) http.Handler {
	h := handler{o}
	mux := http.NewServeMux()
	mux.Handle("/v1/sync", requireMethod(http.MethodPost, http.HandlerFunc(h.serveSync)))
	mux.Handle("/v1/maintenance", requireMethod(http.MethodPost, http.HandlerFunc(h.serveMaintenance)))
	mux.Handle("/v1/status", requireMethod(http.MethodGet, http.HandlerFunc(h.serveStatus)))
	mux.Handle("/v1/history", requireMethod(http.MethodGet, http.HandlerFunc(h.serveHistory)))
	for path, command := range h.commands() {
		mux.Handle(path, requireMethod(http.MethodPost, h.newCommandHandler(command)))
	}
	for path, handler := range map[string]http.Handler{"/healthz": httpserver.Healthz, "/metrics": o.Metrics, "/readyz": o.Ready} {
		if handler != nil {
			mux.Handle(path, requireMethod(http.MethodGet, handler))
		}
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, http.StatusNotFound, errorResponse{fmt.Sprintf("unknown path %s; check that the CLI and the agent have the same version", r.URL.Path)})
	})
	return mux
}

// requireMethod wraps h and rejects requests that use any other method with a JSON error.
func requireMethod(method string, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != method {
			w.Header().Set("Allow", method)
			writeJSON(w, http.StatusMethodNotAllowed, errorResponse{fmt.Sprintf("%s requires method %s, got %s", r.URL.Path, method, r.Method)})
			return
		}
		// Handlers that wait for a sync reset this deadline before they respond.
		setWriteDeadline(w)
		h.ServeHTTP(w, r)
	})
}

// serveSync requests a sync. It subscribes first so that it cannot miss the start of that sync.
func (h handler) serveSync(w http.ResponseWriter, r *http.Request) {
	params, ok := parseBoolParams(w, r, "wait", OptionSkipSlot, OptionRepairDrift)
	if !ok {
		return
	}
	waiter := h.Syncs.subscribe()
	defer h.Syncs.unsubscribe(waiter)
	if params[OptionSkipSlot] {
		h.SkipSlot()
	}
	if params[OptionRepairDrift] {
		h.RepairDrift()
	}
	h.RequestSync()
	if !params["wait"] {
		writeJSON(w, http.StatusAccepted, acceptedResponse{true})
		return
	}
	if result := awaitResult(w, r, waiter); result != nil {
		writeJSON(w, http.StatusOK, result)
	}
}

// awaitResult waits for the result of a sync. If the request is canceled first, it writes an error response and returns
// nil.
func awaitResult(w http.ResponseWriter, r *http.Request, waiter <-chan Result) *Result {
	select {
	case result := <-waiter:
		return &result
	case <-r.Context().Done(): // The client disconnected or the agent is shutting down.
		writeJSON(w, http.StatusServiceUnavailable, errorResponse{"the agent is shutting down; it will sync when it next starts"})
		return nil
	}
}

// parseBoolParams parses the named boolean query parameters. If one is invalid, it writes an error response and returns
// false.
func parseBoolParams(w http.ResponseWriter, r *http.Request, names ...string) (params map[string]bool, ok bool) {
	params = map[string]bool{}
	for _, name := range names {
		value, err := strconv.ParseBool(cmp.Or(r.URL.Query().Get(name), "false"))
		if err != nil {
			writeJSON(w, http.StatusBadRequest, errorResponse{fmt.Sprintf("parameter %s must be true or false, got %q", name, r.URL.Query().Get(name))})
			return nil, false
		}
		params[name] = value
	}
	return params, true
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	setWriteDeadline(w)
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(body) //nolint:errcheck,errchkjson // A write fails only if the client has disconnected.
}

// setWriteDeadline limits the time for writing a response. The server has no write timeout because a client may wait a
// long time for a sync.
func setWriteDeadline(w http.ResponseWriter) {
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(httpserver.WriteTimeout)) //nolint:errcheck // Only root could hold the connection open.
}
