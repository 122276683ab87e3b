package attack

import (
	"io"
	"net"
	"sync"
	"syscall"
	"testing"
)

// gate is where an agent connects to: it lets everything through to a server, until it is told to do something else with connections.
type gate struct {
	t        testing.TB
	addr, to string
	mu       sync.Mutex
	listener net.Listener
	open     map[net.Conn]bool
	handle   func(client net.Conn) // nil lets through
	backlog  []int                 // file descriptors, while nothing is accepted
}

func newGate(t testing.TB, to string) *gate {
	t.Helper()
	g := &gate{t: t, to: to, open: map[net.Conn]bool{}}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	g.addr = l.Addr().String()
	g.serve(l)
	t.Cleanup(func() { g.shut(); g.hangUp() })
	return g
}

func (g *gate) serve(l net.Listener) {
	g.listener = l
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			g.mu.Lock()
			handle := g.handle
			g.open[c] = true
			g.mu.Unlock()
			if handle == nil {
				handle = g.through
			}
			go func() { handle(c); g.forget(c) }()
		}
	}()
}

func (g *gate) forget(c net.Conn) {
	c.Close()
	g.mu.Lock()
	delete(g.open, c)
	g.mu.Unlock()
}

// do makes new connections meet this, and ends those that there are: an agent keeps them.
func (g *gate) do(handle func(net.Conn)) {
	g.mu.Lock()
	g.handle = handle
	g.mu.Unlock()
	g.hangUp()
}

func (g *gate) hangUp() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for c := range g.open {
		c.Close()
	}
}

// through passes on what is said, both ways.
func (g *gate) through(client net.Conn) {
	server, err := net.Dial("tcp", g.to)
	if err != nil {
		return
	}
	defer server.Close()
	go func() { _, _ = io.Copy(server, client); server.Close() }()
	_, _ = io.Copy(client, server)
}

// shut refuses connections.
func (g *gate) shut() { g.listener.Close() }

// reopen accepts connections again, after shut or fill.
func (g *gate) reopen() {
	g.t.Helper()
	for _, fd := range g.backlog {
		_ = syscall.Close(fd)
	}
	g.backlog = nil
	l, err := net.Listen("tcp", g.addr)
	if err != nil {
		g.t.Fatal(err)
	}
	g.serve(l)
}

// fill makes the kernel answer nobody who wants to connect: what waits to be accepted is as much as may wait.
func (g *gate) fill() {
	g.t.Helper()
	g.shut()
	address, err := net.ResolveTCPAddr("tcp4", g.addr)
	if err != nil {
		g.t.Fatal(err)
	}
	to := &syscall.SockaddrInet4{Port: address.Port, Addr: [4]byte(address.IP.To4())}
	socket := func() int {
		fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
		if err != nil {
			g.t.Fatal(err)
		}
		g.backlog = append(g.backlog, fd)
		return fd
	}
	listening := socket()
	_ = syscall.SetsockoptInt(listening, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	if err := syscall.Bind(listening, to); err != nil {
		g.t.Fatal(err)
	}
	if err := syscall.Listen(listening, 0); err != nil {
		g.t.Fatal(err)
	}
	for range 3 {
		if err := syscall.Connect(socket(), to); err != nil && err != syscall.EINPROGRESS {
			g.t.Fatal(err)
		}
	}
}

// The manners of a connection that goes wrong. They return when the client has hung up, or hang up themselves.
func hangs(c net.Conn) { _, _ = io.Copy(io.Discard, c) }

func closes(c net.Conn) { c.Close() }

func babbles(c net.Conn) {
	_, _ = c.Write([]byte("\x00\xffgarbage\x1b[2J of a server that is none\r\n\r\n"))
	_, _ = c.Write(noise(10_000))
	c.Close()
}

var manners = []struct {
	name string
	do   func(net.Conn)
}{{"hangs", hangs}, {"closes", closes}, {"sends garbage", babbles}}
