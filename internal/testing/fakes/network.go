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

// Network is an http.RoundTripper that delivers requests to a handler without a socket.
type Network struct {
	Handler http.Handler
	// Latency is how long a request is in flight. Concurrent clients need different latencies, because the order of
	// simultaneous requests is not deterministic.
	Latency time.Duration
	// InjectFault, if not nil, returns the fault that affects a request.
	InjectFault func(*http.Request) Fault
}

// Fault describes how the network mishandles one request. The zero value delivers the request and its response.
type Fault struct {
	// RequestLost drops the request.
	RequestLost bool
	// ResponseLost delivers the request, but drops its response.
	ResponseLost bool
	// Delay is added to the latency. It must not exceed MaxDelay.
	Delay time.Duration
}

// MaxDelay is the time after which every request has been delivered.
const MaxDelay = time.Minute

var errConnectionReset = errors.New("connection reset by peer")

// RoundTrip implements http.RoundTripper.
func (n Network) RoundTrip(r *http.Request) (*http.Response, error) {
	time.Sleep(n.Latency)
	var fault Fault
	if n.InjectFault != nil {
		fault = n.InjectFault(r)
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	if fault.RequestLost {
		return nil, errConnectionReset
	}
	response, err := n.deliver(r, fault.Delay)
	if err == nil && fault.ResponseLost {
		return nil, errConnectionReset
	}
	return response, err
}

// deliver passes a request to the handler. A delayed request is delivered even if the client has stopped waiting for
// it.
func (n Network) deliver(r *http.Request, delay time.Duration) (*http.Response, error) {
	if r.Body == nil {
		r.Body = http.NoBody
	}
	if delay == 0 {
		return n.serve(r), nil
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	sent := r.Clone(context.WithoutCancel(r.Context()))
	sent.Body = io.NopCloser(bytes.NewReader(body))
	responses := make(chan *http.Response, 1)
	go func() {
		time.Sleep(delay)
		responses <- n.serve(sent)
	}()
	select {
	case <-r.Context().Done():
		return nil, r.Context().Err()
	case response := <-responses:
		return response, nil
	}
}

func (n Network) serve(r *http.Request) *http.Response {
	recorder := httptest.NewRecorder()
	n.Handler.ServeHTTP(recorder, r)
	return recorder.Result()
}
