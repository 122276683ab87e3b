package httpserver

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"
)

// A long request is cut off, Serve waits for its end, and then nobody listens. Package webhook tests that short ones are answered.
func TestNothingRunsAfterTheEnd(t *testing.T) {
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	inside, ended := make(chan bool), atomic.Bool{}
	handler := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		inside <- true
		<-r.Context().Done()
		time.Sleep(50 * time.Millisecond) // it takes a moment to see that
		ended.Store(true)
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done, answered := make(chan error, 1), make(chan error, 1)
	go func() { done <- New("x", socket, handler).Serve(ctx) }()
	go func() {
		response, err := http.Get("http://" + socket.Addr().String())
		if err == nil {
			response.Body.Close()
		}
		answered <- err
	}()
	<-inside
	cancel()
	if err := <-done; err != nil {
		t.Errorf("it ends with %v", err)
	}
	if !ended.Load() {
		t.Error("a request is still served")
	}
	if err := <-answered; err == nil {
		t.Error("the request has an answer")
	}
	if connection, err := net.Dial("tcp", socket.Addr().String()); err == nil {
		connection.Close()
		t.Error("somebody listens still")
	}
}

func TestASocketThatIsClosedIsAnError(t *testing.T) {
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	socket.Close()
	if err := New("x", socket, nil).Serve(t.Context()); err == nil {
		t.Error("it has ended as if it had been told to")
	}
}
