package rollout

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/guard"
)

const (
	// hostTimeout limits one connection or bind, including the lookup of its name, and the inspection of one path.
	hostTimeout = 3 * time.Second
	// maxLinks is the number of links that Linux follows in one path (path_resolution(7)).
	maxLinks = 40
)

var pathKinds = map[fs.FileMode]guard.PathKind{
	0:                                 guard.PathFile,
	fs.ModeDir:                        guard.PathDirectory,
	fs.ModeSocket:                     guard.PathSocket,
	fs.ModeNamedPipe:                  guard.PathPipe,
	fs.ModeDevice:                     guard.PathBlockDevice,
	fs.ModeDevice | fs.ModeCharDevice: guard.PathCharDevice,
}

// LocalHost is the guard.Host on which this process runs.
type LocalHost struct {
	// IsHidden reports whether the agent's sandbox may replace a path.
	IsHidden func(path string) bool
	// KubeletRoot returns the root directory of a kubelet that runs in a container. It is nil for any other kubelet.
	KubeletRoot func() string
	// NodeIP is the node's likely address, or empty if it is unknown.
	NodeIP string
	// Heartbeat is called before each step that may block.
	Heartbeat func()
}

// InspectPath implements guard.Host.
func (h LocalHost) InspectPath(path string) guard.PathInfo {
	h.Heartbeat()
	result := make(chan guard.PathInfo, 1)
	// A call to a network file system that is gone cannot be canceled, so this goroutine may be left behind.
	go func() { result <- h.walkPath(path) }()
	select {
	case info := <-result:
		return info
	case <-time.After(hostTimeout):
		return guard.PathInfo{}
	}
}

// walkPath resolves a path one element at a time, because a link may lead into a hidden directory.
func (h LocalHost) walkPath(path string) guard.PathInfo {
	if !filepath.IsAbs(path) {
		return guard.PathInfo{}
	}
	current, kind := "/", guard.PathDirectory
	elements := strings.Split(filepath.Clean(path), "/")
	for links := 0; len(elements) > 0; {
		if kind != guard.PathDirectory {
			return h.describePath(current, elements, guard.PathBelowFile)
		}
		next := filepath.Join(current, elements[0])
		info, err := os.Lstat(next)
		switch {
		case h.IsHidden(next), links > maxLinks:
			return guard.PathInfo{}
		case errors.Is(err, fs.ErrNotExist):
			return h.describePath(current, elements, guard.PathMissing)
		case err != nil, info.Mode().Perm() == 0: // systemd covers an inaccessible path with a node that has no permissions.
			return guard.PathInfo{}
		case info.Mode().Type() != fs.ModeSymlink:
			current, kind = next, pathKinds[info.Mode().Type()]
			elements = elements[1:]
			continue
		}
		target, err := os.Readlink(next)
		if err != nil {
			return guard.PathInfo{}
		}
		if filepath.IsAbs(target) {
			current = "/"
		}
		elements = append(strings.Split(target, "/"), elements[1:]...)
		links++
	}
	return h.describePath(current, nil, kind)
}

// describePath describes a path by its part that exists, and the remaining elements. A kubelet in a container checks its own
// files, so the path counts only if the container shares that part.
func (h LocalHost) describePath(existing string, rest []string, kind guard.PathKind) guard.PathInfo {
	if h.KubeletRoot != nil && !isSameFile(existing, filepath.Join(h.KubeletRoot(), existing)) {
		return guard.PathInfo{}
	}
	return guard.PathInfo{Kind: kind, Resolved: filepath.Join(existing, filepath.Join(rest...))}
}

// FindKubeletRoot returns the root directory of a kubelet's process if that runs in a container, and otherwise "".
func FindKubeletRoot(pid int) string {
	root := "/proc/" + strconv.Itoa(pid) + "/root"
	if _, err := os.Stat(root); err != nil || isSameFile(root, "/") {
		return ""
	}
	return root
}

func isSameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// LacksAddress implements guard.Host. Unlike a list of the interfaces, a bind respects ip_nonlocal_bind and local routes.
func (h LocalHost) LacksAddress(ctx context.Context, host string) bool {
	h.Heartbeat()
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(host, "0"))
	if err == nil {
		_ = listener.Close()
	}
	return errors.Is(err, syscall.EADDRNOTAVAIL)
}

// Connect implements guard.Host.
func (h LocalHost) Connect(ctx context.Context, endpoint controlplane.Endpoint) guard.Connection {
	h.Heartbeat()
	// ResolveHost misses an address on the loopback interface, and the kubelet may have selected another one than NodeIP.
	guess := controlplane.Endpoint{Host: h.NodeIP, Port: endpoint.Port}
	if endpoint.Host == controlplane.NodeIP && h.NodeIP != "" && h.Connect(ctx, guess) == guard.ConnectionAccepted {
		return guard.ConnectionAccepted
	}
	port := strconv.Itoa(endpoint.Port)
	dialer := net.Dialer{Timeout: hostTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(controlplane.ResolveHost(endpoint.Host, port), port))
	switch {
	case err == nil:
		_ = conn.Close()
		return guard.ConnectionAccepted
	case errors.As(err, new(*net.DNSError)), errors.Is(err, fs.ErrPermission):
		return guard.ConnectionUnknown
	default:
		return guard.ConnectionFailed
	}
}

// IsSocketAbandoned implements guard.Host. Only a refused connection is evidence (unix(7)). The agent lacks the permission
// for a socket of another user, and a listener whose backlog is full causes EAGAIN, so the call never blocks.
func (LocalHost) IsSocketAbandoned(path string) bool {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: path, Net: "unix"})
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// UnknownHost is the guard.Host of an agent that cannot see the machine of its Pods.
type UnknownHost struct{}

// InspectPath implements guard.Host.
func (UnknownHost) InspectPath(string) guard.PathInfo { return guard.PathInfo{} }

// LacksAddress implements guard.Host.
func (UnknownHost) LacksAddress(context.Context, string) bool { return false }

// Connect implements guard.Host.
func (UnknownHost) Connect(context.Context, controlplane.Endpoint) guard.Connection {
	return guard.ConnectionUnknown
}

// IsSocketAbandoned implements guard.Host.
func (UnknownHost) IsSocketAbandoned(string) bool { return false }
