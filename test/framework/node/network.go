package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// network is a network namespace that a thread of this process is in. A guest's has an interface and an address of its own, and
// no way out; it lives in the thread, so that it ends with this process, and outlives the machines that are booted in it one after
// the other. A member's is its keeper's.
type network struct {
	path string
	do   chan func()
	done chan struct{}
}

// guestIP is the address of the one interface.
const guestIP = "192.0.2.10"

// interfaces gives a kubelet what it looks for: an interface that is up and has the default route. Its other end is beside it.
var interfaces = [][]string{
	{"link", "set", "lo", "up"},
	{"link", "add", "eth0", "type", "veth", "peer", "name", "eth1"},
	{"addr", "add", guestIP + "/24", "dev", "eth0"},
	{"link", "set", "eth0", "up"},
	{"link", "set", "eth1", "up"},
	{"route", "add", "default", "dev", "eth0"},
}

func newNetwork() (*network, error) {
	n, err := inNetwork((*network).unshare)
	if err != nil {
		return nil, fmt.Errorf("make a network: %w", err)
	}
	return n, nil
}

// joinNetwork enters a namespace that there is.
func joinNetwork(path string) (*network, error) {
	n, err := inNetwork(entering(path))
	if err != nil {
		return nil, fmt.Errorf("enter a network: %w", err)
	}
	return n, nil
}

func entering(path string) func(*network) error {
	return func(n *network) error {
		n.path = path
		namespace, err := os.Open(path)
		if err != nil {
			return err
		}
		defer namespace.Close()
		return unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET)
	}
}

func inNetwork(enter func(*network) error) (*network, error) {
	n := &network{do: make(chan func()), done: make(chan struct{})}
	born := make(chan error)
	go n.live(enter, born)
	if err := <-born; err != nil {
		n.close()
		return nil, err
	}
	return n, nil
}

// live enters the network, works there until it is closed, and leaves it.
func (n *network) live(enter func(*network) error, born chan<- error) {
	defer close(n.done)
	// The thread must outlive this goroutine. If it ended, Linux would send Pdeathsig to every server that another goroutine
	// has started on it earlier (go.dev/issue/27505).
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	home, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		born <- err
		return
	}
	defer home.Close()
	born <- enter(n)
	for work := range n.do {
		work()
	}
	if err := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); err != nil {
		panic(fmt.Sprintf("leave a network: %v", err))
	}
}

func (n *network) unshare() error {
	if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
		return err
	}
	n.path = fmt.Sprintf("/proc/%d/task/%d/ns/net", os.Getpid(), syscall.Gettid())
	return ip(interfaces...)
}

// ip configures the network that the calling thread is in.
func ip(commands ...[]string) error {
	for _, words := range commands {
		if out, err := exec.Command("ip", words...).CombinedOutput(); err != nil {
			return fmt.Errorf("ip %s: %w: %s", strings.Join(words, " "), err, out)
		}
	}
	return nil
}

// listen opens a port of the network for a server of this process.
func (n *network) listen(address string) (net.Listener, error) {
	var listener net.Listener
	err := n.within(func() (err error) {
		listener, err = net.Listen("tcp", address)
		return err
	})
	return listener, err
}

// dial opens a connection to a server in the network.
func (n *network) dial(ctx context.Context, kind, address string) (net.Conn, error) {
	var connection net.Conn
	err := n.within(func() (err error) {
		connection, err = (&net.Dialer{}).DialContext(ctx, kind, address)
		return err
	})
	return connection, err
}

// within does something in the network's thread.
func (n *network) within(work func() error) error {
	result := make(chan error, 1)
	select {
	case n.do <- func() { result <- work() }:
		return <-result
	case <-n.done:
		return errors.New("the network is closed")
	}
}

func (n *network) close() {
	close(n.do)
	<-n.done
	n.path = os.DevNull // The path of the thread now leads to the host's network.
}

// dialNetwork opens a connection as a program on the node would.
func (n *Node) dialNetwork(ctx context.Context, kind, address string) (net.Conn, error) {
	if n.network == nil {
		return (&net.Dialer{}).DialContext(ctx, kind, address)
	}
	return n.network.dial(ctx, kind, address)
}
