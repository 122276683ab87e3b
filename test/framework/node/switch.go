package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/perch-gitops/perch/test/framework/node/internal/trace"
)

// Switch is what nodes of one cluster are wired to: a bridge in a network namespace of its own, with a wire to this machine.
// Each namespace lives as long as the processes in it, and a wire as long as both of its ends, so that the kernel itself removes
// all of it, however its test ends.
type Switch struct {
	// IP is this machine's end: where servers of the test listen for the nodes.
	IP string

	dir     string
	subnet  string // 198.18.N
	keeper  *keeper
	network *network
	mutex   sync.Mutex
	ports   map[string]string // by node
}

// NewSwitch sets one up until Stop, or until this process ends.
func NewSwitch(ctx context.Context) (*Switch, error) {
	if err := errors.Join(checkMachine(), checkTools("ip")); err != nil {
		return nil, err
	}
	if err := Sweep(); err != nil {
		return nil, fmt.Errorf("sweep up after earlier runs: %w", err)
	}
	programs, err := buildPrograms(ctx)
	if err != nil {
		return nil, err
	}
	subnet, err := freeSubnet()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", trace.Pattern)
	if err != nil {
		return nil, err
	}
	s := &Switch{IP: subnet + ".1", dir: dir, subnet: subnet, ports: map[string]string{}}
	if s.keeper, err = startKeeper(programs, dir, syscall.CLONE_NEWNET); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	if err := s.wire(); err != nil {
		return nil, errors.Join(fmt.Errorf("set up a switch: %w", err), s.Stop())
	}
	return s, nil
}

// freeSubnet finds one that this machine has no address in, among those that are set aside for tests (RFC 2544).
func freeSubnet() (string, error) {
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		return "", err
	}
	for range 100 {
		subnet := fmt.Sprintf("198.18.%d", rand.IntN(256))
		taken := false
		for _, a := range addresses {
			taken = taken || strings.HasPrefix(a.String(), subnet+".")
		}
		if !taken {
			return subnet, nil
		}
	}
	return "", errors.New("no free subnet of 198.18.0.0/16 in a hundred tries")
}

func (s *Switch) wire() (err error) {
	if s.network, err = joinNetwork(s.keeper.namespace("net")); err != nil {
		return err
	}
	host := s.interfaceName()
	err = s.network.within(func() error {
		return ip([]string{"link", "set", "lo", "up"}, []string{"link", "add", "bridge", "type", "bridge"}, []string{"link", "set", "bridge", "up"})
	})
	if err != nil {
		return err
	}
	err = ip([]string{"link", "add", host, "type", "veth", "peer", "name", "host", "netns", s.keeper.pid()},
		[]string{"addr", "add", s.IP + "/24", "dev", host}, []string{"link", "set", host, "up"})
	if err != nil {
		return err
	}
	return s.network.within(func() error {
		return ip([]string{"link", "set", "host", "master", "bridge"}, []string{"link", "set", "host", "up"})
	})
}

// interfaceName is that of this machine's end: perch and the number in the folder's name, 15 letters at most.
func (s *Switch) interfaceName() string {
	return "perch" + s.dir[strings.LastIndex(s.dir, "-")+1:]
}

// plug wires a node to the switch, and gives it an address.
func (s *Switch) plug(name string, k *keeper, address string) error {
	s.mutex.Lock()
	port := "port" + strconv.Itoa(len(s.ports)+1)
	s.ports[name] = port
	s.mutex.Unlock()
	err := s.network.within(func() error {
		return ip([]string{"link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", k.pid()},
			[]string{"link", "set", port, "master", "bridge"}, []string{"link", "set", port, "up"})
	})
	if err != nil {
		return fmt.Errorf("wire %s: %w", name, err)
	}
	node, err := joinNetwork(k.namespace("net"))
	if err != nil {
		return err
	}
	defer node.close()
	return node.within(func() error {
		return ip([]string{"link", "set", "lo", "up"}, []string{"addr", "add", address + "/24", "dev", "eth0"}, []string{"link", "set", "eth0", "up"})
	})
}

// link takes the switch's end of a node's wire up or down.
func (s *Switch) link(name, state string) error {
	s.mutex.Lock()
	port := s.ports[name]
	s.mutex.Unlock()
	return s.network.within(func() error { return ip([]string{"link", "set", port, state}) })
}

// Address is the n-th of the subnet.
func (s *Switch) Address(n int) string { return s.subnet + "." + strconv.Itoa(n) }

// Stop removes the switch. Nodes are stopped before.
func (s *Switch) Stop() error {
	if s.network != nil {
		s.network.close()
	}
	return s.keeper.stop()
}

// Trace is what the switch has on this machine: its folder, its network namespace and the interface that this machine sees.
func (s *Switch) Trace() (dir, namespace, device string) {
	namespace, _ = os.Readlink(s.keeper.namespace("net"))
	return s.dir, namespace, s.interfaceName()
}
