package node

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"

	"golang.org/x/sys/unix"
)

// Ports are what the parts of a node listen on.
type Ports struct {
	Kubelet, KubeletHealthz           int
	KubeletReadOnly                   int // open on loopback where the harness has no Pods API to ask
	EtcdClient, EtcdPeer, EtcdMetrics int
	APIServer                         int
	ControllerManager, Scheduler      int
}

// KubeadmPorts are the ports of a node of kubeadm's. Only one node with them fits on a machine.
func KubeadmPorts() Ports {
	return Ports{
		Kubelet: 10250, KubeletHealthz: 10248, KubeletReadOnly: 10255,
		EtcdClient: 2379, EtcdPeer: 2380, EtcdMetrics: 2381,
		APIServer:         6443,
		ControllerManager: 10257, Scheduler: 10259,
	}
}

// fill gives each port that is zero one of its own.
func (p *Ports) fill() (err error) {
	for _, port := range p.all() {
		if *port != 0 {
			continue
		}
		if *port, err = FreePort(); err != nil {
			return err
		}
	}
	return nil
}

func (p *Ports) all() []*int {
	return []*int{&p.Kubelet, &p.KubeletHealthz, &p.KubeletReadOnly, &p.EtcdClient, &p.EtcdPeer, &p.EtcdMetrics, &p.APIServer, &p.ControllerManager, &p.Scheduler}
}

// FreePort returns a port for a Pod or a server of a test, which nobody listens on and no other caller gets while this process
// lives: a server may start long after it was asked for, and is away while it restarts. The port is from below the range that the
// kernel takes outgoing ones from.
func FreePort() (int, error) {
	for range 1000 {
		port := 20000 + rand.IntN(10000)
		mine, err := reserve(port)
		if err != nil {
			return 0, fmt.Errorf("find a free port: %w", err)
		}
		if mine && free(port) {
			return port, nil
		}
	}
	return 0, fmt.Errorf("find a free port: none in a thousand tries")
}

// reserve says whether this process has the port now, and keeps it to its end. An abstract socket is what the processes of several
// tests see of each other: like a port it belongs to a network namespace, and it is gone with its process, however that ends.
func reserve(port int) (bool, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false, err
	}
	err = unix.Bind(fd, &unix.SockaddrUnix{Name: fmt.Sprintf("@perch-test-port-%d", port)})
	if err == nil {
		return true, nil // the socket stays open
	}
	_ = unix.Close(fd)
	if errors.Is(err, unix.EADDRINUSE) {
		return false, nil
	}
	return false, err
}

func free(port int) bool {
	l, err := net.Listen("tcp", fmt.Sprintf(":%d", port))
	if err != nil {
		return false
	}
	return l.Close() == nil
}
