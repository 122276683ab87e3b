package fakes

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"time"
)

// Network carries requests to a handler, without a socket.
type Network struct {
	To http.Handler
	// Takes is how long a request is on its way. Who asks beside others needs another time than they: else it is by chance who is first.
	Takes time.Duration
	// Fate says what becomes of a request. Nil: it arrives, and so does its answer.
	Fate func(*http.Request) Fate
}

// Fate is what becomes of a request.
type Fate struct {
	Lost       bool          // it does not arrive
	Unanswered bool          // its answer does not
	Late       time.Duration // by how much longer it is on its way; at most Latest
}

// Latest is after what time everything has arrived.
const Latest = time.Minute

var errLost = errors.New("connection reset by peer")

// RoundTrip implements http.RoundTripper.
func (n Network) RoundTrip(r *http.Request) (*http.Response, error) {
	time.Sleep(n.Takes)
	var fate Fate
	if n.Fate != nil {
		fate = n.Fate(r)
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	if fate.Lost {
		return nil, errLost
	}
	answer, err := n.carry(r, fate.Late)
	if err == nil && fate.Unanswered {
		return nil, errLost
	}
	return answer, err
}

// carry has a request arrive, if it is late even where nobody waits for its answer any more.
func (n Network) carry(r *http.Request, late time.Duration) (*http.Response, error) {
	if r.Body == nil {
		r.Body = http.NoBody
	}
	if late == 0 {
		return n.answer(r), nil
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	sent := r.Clone(context.WithoutCancel(r.Context()))
	sent.Body = io.NopCloser(bytes.NewReader(body))
	answered := make(chan *http.Response, 1)
	go func() {
		time.Sleep(late)
		answered <- n.answer(sent)
	}()
	select {
	case <-r.Context().Done():
		return nil, r.Context().Err()
	case answer := <-answered:
		return answer, nil
	}
}

func (n Network) answer(r *http.Request) *http.Response {
	recorder := httptest.NewRecorder()
	n.To.ServeHTTP(recorder, r)
	return recorder.Result()
}
