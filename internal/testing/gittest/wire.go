package gittest

import (
	"net"
	"sync/atomic"
)

// Wire counts what goes over the connections of one server: the bytes that TCP carries, so those of TLS, SSH and HTTP
// headers too, and not those of TCP and IP themselves.
type Wire struct{ bytes, connections atomic.Int64 }

// Bytes is what went over the wire so far, both ways.
func (w *Wire) Bytes() int64 { return w.bytes.Load() }

// Connections is how many have been accepted so far.
func (w *Wire) Connections() int64 { return w.connections.Load() }

// Count counts a connection, and what goes over it.
func (w *Wire) Count(c net.Conn) CountedConn {
	w.connections.Add(1)
	return CountedConn{c, w}
}

// counted is a listener whose connections are counted.
type counted struct {
	net.Listener
	wire *Wire
}

func (l counted) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.wire.Count(c), nil
}

// CountedConn is a connection of the server.
type CountedConn struct {
	net.Conn
	wire *Wire
}

func (c CountedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.wire.bytes.Add(int64(n))
	return n, err
}

func (c CountedConn) Write(p []byte) (int, error) {
	c.wire.bytes.Add(int64(len(p))) // before the other side can have seen them
	return c.Conn.Write(p)
}
