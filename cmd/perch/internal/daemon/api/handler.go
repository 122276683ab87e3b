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

// accepted is the response to a sync without wait.
type accepted struct {
	Accepted bool `json:"accepted"`
}

// errorBody is the response to a request that failed.
type errorBody struct {
	Error string `json:"error"`
}

type handler struct{ Options }

func newHandler(o Options) http.Handler {
	h := handler{o}
	mux := http.NewServeMux()
	mux.Handle("/v1/sync", allow(http.MethodPost, http.HandlerFunc(h.sync)))
	mux.Handle("/v1/status", allow(http.MethodGet, http.HandlerFunc(h.status)))
	mux.Handle("/v1/history", allow(http.MethodGet, http.HandlerFunc(h.history)))
	for path, act := range h.actions() {
		mux.Handle(path, allow(http.MethodPost, h.action(act)))
	}
	for path, handler := range map[string]http.Handler{"/healthz": httpserver.Healthz, "/metrics": o.Metrics, "/readyz": o.Ready} {
		if handler != nil {
			mux.Handle(path, allow(http.MethodGet, handler))
		}
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, http.StatusNotFound, errorBody{fmt.Sprintf("%s is not known to this agent; is the command of another version?", r.URL.Path)})
	})
	return mux
}

// allow refuses all other methods with a JSON error.
func allow(method string, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != method {
			w.Header().Set("Allow", method)
			writeJSON(w, http.StatusMethodNotAllowed, errorBody{fmt.Sprintf("%s takes %s, not %s", r.URL.Path, method, r.Method)})
			return
		}
		limitWrite(w) // what waits for a sync sets it anew
		h.ServeHTTP(w, r)
	})
}

// sync requests a sync. It subscribes first, so that the sync cannot begin unnoticed.
func (h handler) sync(w http.ResponseWriter, r *http.Request) {
	is, ok := boolParameters(w, r, "wait", Alone, PutBack)
	if !ok {
		return
	}
	waiter := h.Syncs.subscribe()
	defer h.Syncs.unsubscribe(waiter)
	if is[Alone] {
		h.SkipSlot()
	}
	if is[PutBack] {
		h.UndoDrift()
	}
	h.RequestSync()
	if !is["wait"] {
		writeJSON(w, http.StatusAccepted, accepted{true})
		return
	}
	if result := await(w, r, waiter); result != nil {
		writeJSON(w, http.StatusOK, result)
	}
}

// await returns the result of the sync. If there is none, it responds with an error and returns nil.
func await(w http.ResponseWriter, r *http.Request, waiter <-chan Result) *Result {
	select {
	case result := <-waiter:
		return &result
	case <-r.Context().Done(): // the client has disconnected, or the agent stops
		writeJSON(w, http.StatusServiceUnavailable, errorBody{"the agent stops; its next start syncs too"})
		return nil
	}
}

// boolParameters parses parameters of the query. If one is invalid, it responds with an error.
func boolParameters(w http.ResponseWriter, r *http.Request, names ...string) (is map[string]bool, ok bool) {
	is = map[string]bool{}
	for _, name := range names {
		value, err := strconv.ParseBool(cmp.Or(r.URL.Query().Get(name), "false"))
		if err != nil {
			writeJSON(w, http.StatusBadRequest, errorBody{fmt.Sprintf("%s is %q, must be true or false", name, r.URL.Query().Get(name))})
			return nil, false
		}
		is[name] = value
	}
	return is, true
}

func writeJSON(w http.ResponseWriter, status int, what any) {
	limitWrite(w)
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(what) //nolint:errcheck // the client has hung up
}

// limitWrite bounds the time for writing a response. The server has no such limit, since a client may wait long for a sync.
func limitWrite(w http.ResponseWriter) {
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(httpserver.AnswerWait)) //nolint:errcheck // only root can connect, and keep it open
}
