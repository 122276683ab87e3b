package guard

import (
	"context"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// This file holds the checks that ask the node. They are not part of Check, so CI cannot predict them. They object only to what a
// commit introduces, and never to the absence of something that the commit itself may provide.

// Host answers questions about the machine on which the Pods run.
type Host interface {
	// InspectPath follows links.
	InspectPath(path string) PathInfo
	// LacksAddress reports whether it is certain that no program can listen on an IP address or a host name.
	LacksAddress(ctx context.Context, host string) bool
	// Connect opens a TCP connection, and closes it again.
	Connect(ctx context.Context, endpoint controlplane.Endpoint) Connection
	// IsSocketAbandoned reports whether it is certain that no program listens on the Unix socket at a resolved path.
	IsSocketAbandoned(path string) bool
}

// PathInfo describes a path on the host. Its zero value stands for a path that the agent cannot see.
type PathInfo struct {
	Kind PathKind
	// Resolved is the path without links.
	Resolved string
}

// PathKind is what a path leads to. Its values complete the sentence "the path is …".
type PathKind string

// These are the kinds of paths.
const (
	PathUnknown     PathKind = ""
	PathMissing     PathKind = "missing"
	PathBelowFile   PathKind = "below a file"
	PathDirectory   PathKind = "a directory"
	PathFile        PathKind = "a file"
	PathSocket      PathKind = "a socket"
	PathPipe        PathKind = "a pipe"
	PathCharDevice  PathKind = "a character device"
	PathBlockDevice PathKind = "a block device"
)

// Connection is the result of an attempt to connect.
type Connection int

// These are the results of Host.Connect.
const (
	ConnectionUnknown  Connection = iota // The agent cannot resolve the name, or may not connect.
	ConnectionAccepted                   // A server listens there.
	ConnectionFailed                     // The connection was refused, had no route, or timed out.
)

// CheckHost returns the objections to Pods that are certain not to start on a host.
func CheckHost(ctx context.Context, c Change, host Host) []Objection {
	return slices.Concat(checkHostPaths(c, host), checkListenAddresses(ctx, c, host))
}

// CheckConnections returns an objection for each new address at which a component would find no server. Such a server may only be
// down, so these objections delay a commit. wasDelayed is true if they have delayed the same commit in the last sync.
func CheckConnections(ctx context.Context, c Change, host Host, wasDelayed bool) []Objection {
	objections := CheckKMSSockets(c, host)
	if !c.sharesNetwork(ctx, host) {
		return objections
	}
	return slices.Concat(objections, checkProbeListeners(ctx, c, host), checkEtcdServers(ctx, c, host, wasDelayed))
}

// isIncoming reports whether a manifest is neither installed nor confirmed.
func (c Change) isIncoming(m render.Manifest) bool {
	return !slices.ContainsFunc(slices.Concat(c.Before, c.Confirmed), func(old render.Manifest) bool {
		return old.File == m.File && old.Digest == m.Digest
	})
}

// listIncomingPods returns the Pods that a change adds or changes.
func (c Change) listIncomingPods() render.Manifests {
	return slices.DeleteFunc(slices.Clone(c.After), func(m render.Manifest) bool { return !c.isIncoming(m) })
}

// hasOtherPrograms reports whether a Pod has an init container, or a container that is no control plane component.
func hasOtherPrograms(m render.Manifest) bool {
	return len(m.Pod.Spec.InitContainers)+len(m.Pod.Spec.Containers) > len(controlplane.Detect(m.Pod))
}
