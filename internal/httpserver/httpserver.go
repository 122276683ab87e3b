// Package httpserver runs an HTTP server until its context is canceled, without leaking goroutines.
package httpserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"time"
)

// These limits restrict the resources that a client can consume.
const (
	ReadHeaderTimeout = 5 * time.Second
	WriteTimeout      = 10 * time.Second
	IdleTimeout       = 30 * time.Second
	maxHeaderBytes    = 16 << 10

	// ShutdownTimeout is how long in-flight requests may continue during shutdown before their connections are closed.
	ShutdownTimeout = 2 * time.Second
)

// Listener serves HTTP/1 on one socket. It cannot be reused after Serve returns.
type Listener struct {
	// Name identifies the server in errors.
	Name   string
	Socket net.Listener
	Server *http.Server
	// Background, if set, runs in its own goroutine for the lifetime of the server.
	Background func(context.Context)
	// CancelRequestsOnShutdown cancels request contexts as soon as shutdown starts. Otherwise requests may run until
	// ShutdownTimeout expires.
	CancelRequestsOnShutdown bool
}

// New returns a Listener with timeouts suited to requests without a body. Servers that accept a body need longer
// timeouts.
func New(name string, socket net.Listener, handler http.Handler) *Listener {
	return &Listener{Name: name, Socket: socket, Server: &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: ReadHeaderTimeout,
		ReadTimeout:       ReadHeaderTimeout,
		WriteTimeout:      WriteTimeout,
		IdleTimeout:       IdleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		// Discard errors so that clients cannot flood the log.
		ErrorLog: log.New(io.Discard, "", 0),
	}}
}

// Addr returns the address of the socket.
func (l *Listener) Addr() net.Addr { return l.Socket.Addr() }

// Serve handles requests until ctx is done, and then returns nil. It closes the socket and waits for all of its
// goroutines to exit.
func (l *Listener) Serve(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var connections, running sync.WaitGroup
	if l.CancelRequestsOnShutdown {
		l.Server.BaseContext = func(net.Listener) context.Context { return ctx }
	}
	// Track connections because Server.Close does not wait for their goroutines.
	l.Server.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			connections.Add(1)
		case http.StateClosed, http.StateHijacked:
			connections.Done()
		}
	}
	// Disable HTTP/2, whose multiplexed requests would bypass connection limits.
	l.Server.Protocols = new(http.Protocols)
	l.Server.Protocols.SetHTTP1(true)
	running.Go(func() {
		<-ctx.Done()
		shutdownCtx, cancelShutdown := context.WithTimeout(context.WithoutCancel(ctx), ShutdownTimeout)
		defer cancelShutdown()
		// Shutdown waits for in-flight requests until the timeout expires.
		if l.Server.Shutdown(shutdownCtx) != nil {
			l.Server.Close() //nolint:errcheck // The remaining connections are closed even on error.
		}
	})
	if l.Background != nil {
		running.Go(func() { l.Background(ctx) })
	}
	err := l.Server.Serve(l.Socket)
	cancel()
	running.Wait()
	l.Server.Close() //nolint:errcheck // This only closes connections that were accepted during shutdown.
	connections.Wait()
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("%s: %w", l.Name, err)
}

// ReadOnly wraps a handler so that it accepts only GET and HEAD requests without a body.
func ReadOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Content-Type-Options", "nosniff")
		switch {
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			w.Header().Set("Allow", "GET, HEAD")
			Reject(w, http.StatusMethodNotAllowed, "method not allowed: this endpoint is read-only, use GET")
		case r.ContentLength != 0:
			Reject(w, http.StatusBadRequest, "request must not have a body")
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// Reject responds with an error and closes the connection without reading the rest of the request.
func Reject(w http.ResponseWriter, status int, message string) {
	w.Header().Set("Connection", "close")
	http.Error(w, message, status)
}

// Healthz is a liveness handler that always responds with "ok".
var Healthz = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Write([]byte("ok\n")) //nolint:errcheck // A write fails only if the client has disconnected.
})
