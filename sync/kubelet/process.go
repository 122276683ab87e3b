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

// Process identifies one run of the kubelet, even across PID reuse and reboots.
type Process struct {
	BootID string `json:"bootID"`
	PID    int    `json:"pid"`
	// StartTime is measured in clock ticks since boot.
	StartTime uint64 `json:"started"`
}

// listener is a process with a listening socket.
type listener struct {
	process Process
	// descriptor is the socket's link in /proc/PID/fd, and socket is the target of that link.
	descriptor, socket string
}

// FindProcess returns the process that listens on the kubelet's healthz address. It searches only if the last result has
// closed its socket, because a search reads every TCP connection of the node, and may inspect a hundred thousand open files.
func (c *Client) FindProcess() (Process, error) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.listener.isOpen() {
		return c.listener.process, nil
	}
	found, err := findListener(c.config.Healthz)
	if err != nil {
		return Process{}, fmt.Errorf("find the kubelet's process: %w", err)
	}
	c.listener = found
	return found.process, nil
}

// isOpen reports whether the same process still has the same socket open.
func (l listener) isOpen() bool {
	if socket, err := os.Readlink(l.descriptor); err != nil || socket != l.socket {
		return false
	}
	process, err := identifyProcess(l.process.PID)
	return err == nil && process == l.process
}

// findListener returns the local process that listens on a URL's address.
func findListener(address string) (listener, error) {
	sockets, err := findListeningSockets(address)
	if err != nil {
		return listener{}, err
	}
	if len(sockets) > 0 {
		kubelets, others := listProcesses()
		for _, pid := range append(kubelets, others...) {
			if descriptor, socket := findOpenSocket(pid, sockets); descriptor != "" {
				process, err := identifyProcess(pid)
				return listener{process: process, descriptor: descriptor, socket: socket}, err
			}
		}
	}
	return listener{}, fmt.Errorf("no process found listening on %s", address)
}

// findOpenSocket returns one of the given sockets that a process has open, and its link. Both are empty if there is none.
func findOpenSocket(pid int, sockets []string) (descriptor, socket string) {
	// The result is empty if the process has exited or is not accessible.
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	for _, descriptor := range descriptors {
		if target, err := os.Readlink(descriptor); err == nil && slices.Contains(sockets, target) {
			return descriptor, target
		}
	}
	return "", ""
}

// identifyProcess reads the attributes that distinguish a process from an earlier one with the same PID.
func identifyProcess(pid int) (Process, error) {
	bootID, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return Process{}, err
	}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return Process{}, err
	}
	// The start time is field 22 in proc(5). Parsing starts at field 3, because the name before it may contain spaces.
	const startTimeIndex = 22 - 3
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) <= startTimeIndex {
		return Process{}, fmt.Errorf("/proc/%d/stat is truncated", pid)
	}
	startTime, err := strconv.ParseUint(fields[startTimeIndex], 10, 64)
	if err != nil {
		return Process{}, fmt.Errorf("/proc/%d/stat: %w", pid, err)
	}
	return Process{BootID: strings.TrimSpace(string(bootID)), PID: pid, StartTime: startTime}, nil
}

// findListeningSockets returns the sockets that listen on a URL's address, in the format of the links in /proc/PID/fd.
func findListeningSockets(address string) ([]string, error) {
	parsed, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	port, err := strconv.ParseUint(parsed.Port(), 10, 16)
	if err != nil {
		return nil, fmt.Errorf("URL %s has no port", address)
	}
	var sockets []string
	for _, table := range []string{"/proc/self/net/tcp", "/proc/self/net/tcp6"} {
		text, err := os.ReadFile(table)
		if err != nil {
			// The table is missing if IPv6 is disabled.
			continue
		}
		for line := range strings.Lines(string(text)) {
			const stateListen = "0A"
			// Field 1 is the local address, field 3 the state, and field 9 the inode.
			fields := strings.Fields(line)
			isListening := len(fields) >= 10 && fields[3] == stateListen
			if isListening && matchesAddress(fields[1], parsed.Hostname(), uint16(port)) { //nolint:gosec // The port was parsed as a 16-bit number.
				sockets = append(sockets, "socket:["+fields[9]+"]")
			}
		}
	}
	return sockets, nil
}

// matchesAddress reports whether a local address from /proc/net/tcp accepts connections to a host and port. The kernel
// prints the IP address as hexadecimal 32-bit words in native byte order.
func matchesAddress(localAddress, host string, port uint16) bool {
	hexIP, hexPort, _ := strings.Cut(localAddress, ":")
	localPort, err := strconv.ParseUint(hexPort, 16, 16)
	if err != nil || uint16(localPort) != port {
		return false
	}
	words, err := hex.DecodeString(hexIP)
	if err != nil || len(words)%4 != 0 {
		return false
	}
	ip := make(net.IP, len(words))
	for i := 0; i < len(words); i += 4 {
		binary.NativeEndian.PutUint32(ip[i:], binary.BigEndian.Uint32(words[i:]))
	}
	hostIP := net.ParseIP(host)
	isLoopbackName := hostIP == nil && ip.IsLoopback()
	return ip.IsUnspecified() || ip.Equal(hostIP) || isLoopbackName
}
