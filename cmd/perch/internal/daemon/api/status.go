package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"time"
)

// watchInterval is how often a changed status is sent.
const watchInterval = time.Second

func (h handler) status(w http.ResponseWriter, r *http.Request) {
	is, ok := boolParameters(w, r, "watch")
	switch {
	case !ok:
	case is["watch"]:
		h.watch(w, r)
	default:
		answer(w, func() (any, error) { return h.Status(r.Context()) })
	}
}

func (h handler) history(w http.ResponseWriter, _ *http.Request) {
	answer(w, h.History)
}

func answer(w http.ResponseWriter, ask func() (any, error)) {
	what, err := ask()
	if err != nil {
		writeJSON(w, http.StatusInternalServerError, errorBody{err.Error()})
		return
	}
	writeJSON(w, http.StatusOK, what)
}

// watch sends each new status until the client disconnects or the agent stops.
func (h handler) watch(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/x-ndjson")
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()
	var last []byte
	for {
		status, err := h.Status(r.Context())
		line, encodeErr := json.Marshal(status)
		if err = errors.Join(err, encodeErr); err != nil || r.Context().Err() != nil {
			if last == nil && err != nil { // else whoever watches asks again, and learns it then
				writeJSON(w, http.StatusInternalServerError, errorBody{err.Error()})
			}
			return
		}
		if !bytes.Equal(line, last) {
			limitWrite(w)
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
		case <-tick.C:
		}
	}
}
