package kubelet

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// process identifies one run of the kubelet.
type Process struct {
	BootID  string `json:"bootID"`
	PID     int    `json:"pid"`
	Started uint64 `json:"started"` // in clock ticks since the boot
}

// FindProcess finds the process that listens where the kubelet's healthz is. It is looked for first where it was last time:
// a node has a hundred thousand open files.
func (c *Client) FindProcess() (Process, error) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	found, err := listener(c.config.Healthz, c.pid)
	if err != nil {
		return Process{}, fmt.Errorf("find the kubelet's process: %w", err)
	}
	c.pid = found.PID
	return found, nil
}

// listener finds the process that listens at a URL on this machine; likely is where it may be found at once.
func listener(address string, likely int) (Process, error) {
	sockets, err := listening(address)
	if err != nil {
		return Process{}, err
	}
	if holds(likely, sockets) {
		return identify(likely)
	}
	if len(sockets) > 0 {
		kubelets, others := processes()
		for _, pid := range append(kubelets, others...) {
			if holds(pid, sockets) {
				return identify(pid)
			}
		}
	}
	return Process{}, fmt.Errorf("no process is seen to listen at %s", address)
}

// holds reports whether a process has one of these sockets open.
func holds(pid int, sockets []string) bool {
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // none, if it has ended or is not ours to see
	return slices.ContainsFunc(descriptors, func(descriptor string) bool {
		target, err := os.Readlink(descriptor)
		return err == nil && slices.Contains(sockets, target)
	})
}

// identify reads what distinguishes a process from an earlier one with the same PID.
func identify(pid int) (Process, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return Process{}, err
	}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return Process{}, err
	}
	const startTime = 22 - 3 // proc(5): field 22; the first after the name, which may hold anything, is field 3
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) <= startTime {
		return Process{}, fmt.Errorf("/proc/%d/stat is cut short", pid)
	}
	started, err := strconv.ParseUint(fields[startTime], 10, 64)
	if err != nil {
		return Process{}, fmt.Errorf("/proc/%d/stat: %w", pid, err)
	}
	return Process{BootID: strings.TrimSpace(string(boot)), PID: pid, Started: started}, nil
}

// listening returns the sockets that take connections at a URL, as /proc/PID/fd names them.
func listening(address string) ([]string, error) {
	where, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	port, err := strconv.ParseUint(where.Port(), 10, 16)
	if err != nil {
		return nil, fmt.Errorf("%s names no port", address)
	}
	var sockets []string
	for _, table := range []string{"/proc/self/net/tcp", "/proc/self/net/tcp6"} {
		text, err := os.ReadFile(table)
		if err != nil {
			continue // no IPv6 here
		}
		for line := range strings.Lines(string(text)) {
			const listen = "0A"
			fields := strings.Fields(line) // sl, local address, remote address, state, … inode is the tenth
			if len(fields) < 10 || fields[3] != listen || !isAt(fields[1], where.Hostname(), uint16(port)) {
				continue
			}
			sockets = append(sockets, "socket:["+fields[9]+"]")
		}
	}
	return sockets, nil
}

// isAt reports whether a local address of the kernel's table takes connections to a host and port. The address is in
// words of four bytes in the machine's order, in hexadecimal digits.
func isAt(local, host string, port uint16) bool {
	digits, portDigits, _ := strings.Cut(local, ":")
	at, err := strconv.ParseUint(portDigits, 16, 16)
	words, decodeErr := hex.DecodeString(digits)
	if err != nil || decodeErr != nil || uint16(at) != port || len(words)%4 != 0 {
		return false
	}
	ip := make(net.IP, len(words))
	for i := 0; i < len(words); i += 4 {
		binary.NativeEndian.PutUint32(ip[i:], binary.BigEndian.Uint32(words[i:]))
	}
	wanted := net.ParseIP(host)
	return ip.IsUnspecified() || ip.Equal(wanted) || wanted == nil && ip.IsLoopback()
}
