package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"time"
)

// watchInterval is how often a watch checks the status for changes.
const watchInterval = time.Second

func (h handler) serveStatus(w http.ResponseWriter, r *http.Request) {
	params, ok := parseBoolParams(w, r, "watch")
	switch {
	case !ok:
	case params["watch"]:
		h.streamStatus(w, r)
	default:
		writeResult(w, func() (any, error) { return h.Status(r.Context()) })
	}
}

func (h handler) serveHistory(w http.ResponseWriter, _ *http.Request) {
	writeResult(w, h.History)
}

func writeResult(w http.ResponseWriter, load func() (any, error)) {
	result, err := load()
	if err != nil {
		writeJSON(w, http.StatusInternalServerError, errorResponse{err.Error()})
		return
	}
	writeJSON(w, http.StatusOK, result)
}

// streamStatus sends each new status until the client disconnects or the agent stops.
func (h handler) streamStatus(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/x-ndjson")
	ticker := time.NewTicker(watchInterval)
	defer ticker.Stop()
	var last []byte
	for {
		status, err := h.Status(r.Context())
		line, encodeErr := json.Marshal(status)
		if err = errors.Join(err, encodeErr); err != nil || r.Context().Err() != nil {
			// Once the stream has started, the client receives the error when it reconnects.
			if last == nil && err != nil {
				writeJSON(w, http.StatusInternalServerError, errorResponse{err.Error()})
			}
			return
		}
		if !bytes.Equal(line, last) {
			setWriteDeadline(w)
			if _, err := w.Write(append(line, '\n')); err != nil {
				return
			}
			if http.NewResponseController(w).Flush() != nil {
				return
			}
			last = line
		}
		select {
		case <-r.Context().Done():
			return
		case <-ticker.C:
		}
	}
}
