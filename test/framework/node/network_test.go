//go:build e2e

package node

import (
	"os"
	"os/exec"
	"syscall"
	"testing"
)

// Any goroutine may get the first thread. It has to leave a network that it has entered, or the namespace stays until the process ends.
func TestTheFirstThreadLeavesItsNetwork(t *testing.T) {
	s, err := NewSwitch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	_, namespace, _ := s.Trace()
	n := &network{do: make(chan func()), done: make(chan struct{})}
	born := make(chan error)
	first <- func() { n.live(entering(s.keeper.namespace("net")), born) }
	if err := <-born; err != nil {
		t.Fatal(err)
	}
	if now := firstIn(t); now != namespace {
		t.Errorf("the first thread is in %s, want %s: this test cannot fail", now, namespace)
	}
	n.close()
	if firstIn(t) == namespace {
		t.Error("the first thread is still in the network")
	}
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
}

func TestNetwork_CloseSparesChildrenOfItsThread(t *testing.T) {
	n, err := newNetwork()
	if err != nil {
		t.Fatal(err)
	}
	child := exec.Command("sleep", "1")
	child.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	err = n.within(child.Start)
	n.close()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Wait(); err != nil {
		t.Errorf("the child did not survive the network: %v", err)
	}
}

// firstIn is the network of the first thread.
func firstIn(t *testing.T) string {
	t.Helper()
	link, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		t.Fatal(err)
	}
	return link
}
