// Package httpserver runs an HTTP server until it is told to stop, and leaves nothing running.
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

// The limits for what clients can use.
const (
	HeaderWait  = 5 * time.Second
	AnswerWait  = 10 * time.Second
	IdleWait    = 30 * time.Second
	headerBytes = 16 << 10

	// ShutdownWait is for requests in progress when a server is told to stop. Longer ones are cut off.
	ShutdownWait = 2 * time.Second
)

// Listener serves HTTP/1 at one socket. It is used once.
type Listener struct {
	Name            string // for errors
	Socket          net.Listener
	Server          *http.Server
	Background      func(context.Context) // runs as long as the server; nil: nothing does
	CancelsRequests bool                  // the context of requests ends at shutdown; else long ones are cut off
}

// New returns a server for requests without a body. Others need longer timeouts.
func New(name string, socket net.Listener, handler http.Handler) *Listener {
	return &Listener{Name: name, Socket: socket, Server: &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: HeaderWait,
		ReadTimeout:       HeaderWait,
		WriteTimeout:      AnswerWait,
		IdleTimeout:       IdleWait,
		MaxHeaderBytes:    headerBytes,
		ErrorLog:          log.New(io.Discard, "", 0), // clients could fill the log
	}}
}

// Addr is where it listens.
func (l *Listener) Addr() net.Addr { return l.Socket.Addr() }

// Serve answers until the context ends, and returns nil then. It closes the socket, and leaves no goroutine behind.
func (l *Listener) Serve(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var connections, running sync.WaitGroup
	if l.CancelsRequests {
		l.Server.BaseContext = func(net.Listener) context.Context { return ctx }
	}
	l.Server.ConnState = func(_ net.Conn, state http.ConnState) { // Close does not wait for the goroutines of connections
		switch state {
		case http.StateNew:
			connections.Add(1)
		case http.StateClosed, http.StateHijacked:
			connections.Done()
		}
	}
	l.Server.Protocols = new(http.Protocols) // HTTP/2 has many requests in one connection, which bounds on connections do not count
	l.Server.Protocols.SetHTTP1(true)
	running.Go(func() {
		<-ctx.Done()
		short, end := context.WithTimeout(context.WithoutCancel(ctx), ShutdownWait)
		defer end()
		if l.Server.Shutdown(short) != nil { // it waits for short requests
			l.Server.Close() //nolint:errcheck // what is left are connections, which end either way
		}
	})
	if l.Background != nil {
		running.Go(func() { l.Background(ctx) })
	}
	err := l.Server.Serve(l.Socket)
	cancel()
	running.Wait()
	l.Server.Close() //nolint:errcheck // of connections that came while it stopped
	connections.Wait()
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("%s: %w", l.Name, err)
}

// ReadOnly refuses requests that do not just read.
func ReadOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Content-Type-Options", "nosniff")
		switch {
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			w.Header().Set("Allow", "GET, HEAD")
			Refuse(w, http.StatusMethodNotAllowed, "there is nothing to do here, only to read: GET")
		case r.ContentLength != 0:
			Refuse(w, http.StatusBadRequest, "there is nothing to send here, only to read")
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// Refuse does not wait for the rest of the request.
func Refuse(w http.ResponseWriter, status int, why string) {
	w.Header().Set("Connection", "close")
	http.Error(w, why, status)
}

// Healthz responds as long as the process runs.
var Healthz = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Write([]byte("ok\n")) //nolint:errcheck // the client has hung up
})
