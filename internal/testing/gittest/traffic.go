package gittest

import (
	"net"
	"sync/atomic"
)

// TrafficCounter counts the connections of one server and their TCP payload. The payload includes TLS, SSH and HTTP
// headers, but not TCP and IP headers.
type TrafficCounter struct{ bytes, connections atomic.Int64 }

// Bytes returns the number of bytes transferred so far in both directions.
func (w *TrafficCounter) Bytes() int64 { return w.bytes.Load() }

// Connections returns the number of connections accepted so far.
func (w *TrafficCounter) Connections() int64 { return w.connections.Load() }

// Count counts a connection, and returns a wrapper that counts its bytes.
func (w *TrafficCounter) Count(c net.Conn) CountedConn {
	w.connections.Add(1)
	return CountedConn{c, w}
}

// countingListener counts the connections that it accepts.
type countingListener struct {
	net.Listener
	wire *TrafficCounter
}

func (l countingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.wire.Count(c), nil
}

// CountedConn is a server-side connection whose bytes are counted.
type CountedConn struct {
	net.Conn
	wire *TrafficCounter
}

func (c CountedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.wire.bytes.Add(int64(n))
	return n, err
}

func (c CountedConn) Write(p []byte) (int, error) {
	// The bytes are counted before the client can receive them.
	c.wire.bytes.Add(int64(len(p)))
	return c.Conn.Write(p)
}
