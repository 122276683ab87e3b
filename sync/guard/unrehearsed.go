package guard

import (
	"path"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// This file judges the real values of flags that a rehearsal replaces or drops.

// checkUnrehearsedFlags returns the objections that a commit introduces.
func checkUnrehearsedFlags(c Change) []Objection {
	if c.IsRemedy || c.IsDriftRepair {
		return nil
	}
	find := func(set render.Manifests) []Objection {
		return slices.Concat(findUnusableFiles(set), findReadOnlyEtcdData(set))
	}
	preexisting := find(slices.Concat(c.Before, c.Confirmed))
	introduced := slices.DeleteFunc(find(c.After), func(o Objection) bool { return slices.Contains(preexisting, o) })
	return append(introduced, checkLoopbackEtcd(c)...)
}

// checkLoopbackEtcd objects to an API server that has used a local member, and would have only loopback URLs that no member serves.
func checkLoopbackEtcd(c Change) []Objection {
	servedBefore, unservedBefore := splitEtcdServers(c.establishedPods())
	_, unservedConfirmed := splitEtcdServers(c.Confirmed)
	served, unserved := splitEtcdServers(c.After)
	mayHaveOtherServer := func(address string) bool {
		// A URL that was in use without a member may lead to a proxy.
		return !parseListener(address).IsLoopback() || slices.Contains(unservedBefore, address) || slices.Contains(unservedConfirmed, address)
	}
	losesMember := len(servedBefore) > 0 && len(served) == 0 && len(unserved) > 0
	// The released override for the removal of a member must remain sufficient.
	if !losesMember || slices.ContainsFunc(unserved, mayHaveOtherServer) || len(checkEtcdInUse(c)) > 0 {
		return nil
	}
	const reason = "etcd would listen on none of these URLs, so the API server would fail; make this flag and etcd's --listen-client-urls agree, " +
		"and use the override only if a local proxy listens there"
	return []Objection{LocalEtcdServers.Object(reason, strings.Join(unserved, ","))}
}

// splitEtcdServers divides the --etcd-servers of a node by whether a local member may serve them. Both results are empty if the
// flags do not reveal that.
func splitEtcdServers(set render.Manifests) (served, unserved []string) {
	_, server, _ := controlplane.FindAmong(set.ListPods(), apiServer)
	listeners, isKnown := listEtcdListeners(set, controlplane.EtcdClientURLs)
	if !isKnown || server.IncompleteReason != "" {
		return nil, nil
	}
	for _, address := range server.EtcdServers() {
		if slices.ContainsFunc(listeners, func(l controlplane.Listener) bool { return mayServe(l, parseListener(address)) }) {
			served = append(served, address)
		} else {
			unserved = append(unserved, address)
		}
	}
	return served, unserved
}

// findUnusableFiles objects to each file that a component could not open at its start. It reads only the manifests.
func findUnusableFiles(set render.Manifests) (objections []Objection) {
	for _, m := range set {
		for _, component := range controlplane.Detect(m.Pod) {
			for _, flag := range component.Flags() {
				objections = append(objections, checkFileFlag(m, component, flag)...)
			}
		}
	}
	return objections
}

func checkFileFlag(m render.Manifest, c controlplane.Component, flag string) []Objection {
	switch {
	case c.IncompleteReason != "":
		return nil
	// The API server opens its log even without a policy (k8s.io/apiserver/pkg/server/options, AuditOptions.ApplyTo).
	case flag == "audit-log-path" && isReadOnly(c, c.Get(flag)):
		const reason = "the API server would exit, because this path is on a read-only mount, as every ConfigMap and Secret is; " +
			"mount a writable hostPath for the log, or use --audit-log-path=-"
		return []Objection{ReadOnlyAuditLog.Object(reason, m, c.Get(flag))}
	case c.NeedsUnrehearsedFile(flag) && isMissingFromVolume(m, c, c.Get(flag)):
		reason := c.Name + " would exit, because the ConfigMap or Secret that is mounted there has no such file; add the file, or correct the path"
		return []Objection{MissingMountedFile.Object(reason, m, flag, c.Get(flag))}
	default:
		return nil
	}
}

// isReadOnly reports whether the innermost mount of a file is read-only. That may be the root file system.
func isReadOnly(c controlplane.Component, file string) bool {
	isBelow := func(dirs ...string) bool {
		return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(path.Clean(file), dir) })
	}
	// A device, such as /dev/stdout, is writable on any mount.
	if !path.IsAbs(file) || !controlplane.IsResolved(file) || isBelow("/dev/", "/proc/") {
		return false
	}
	if controlplane.IsMounted(c.Container, file) {
		return controlplane.IsMountedReadOnly(c.Container, file)
	}
	security := c.Container.SecurityContext
	hasReadOnlyRoot := security != nil && security.ReadOnlyRootFilesystem != nil && *security.ReadOnlyRootFilesystem
	return hasReadOnlyRoot && !isBelow("/run/", "/var/run/", "/tmp/", "/var/tmp/") // A container runtime may mount a tmpfs there.
}

func isMissingFromVolume(m render.Manifest, c controlplane.Component, file string) bool {
	hostFile, _ := controlplane.HostFile(m.Pod, c.Container, file) // The path is empty after an error.
	isInVolume := slices.ContainsFunc(m.Volumes, func(d configmap.Directory) bool { return strings.HasPrefix(hostFile+"/", d.Path()+"/") })
	return isInVolume && configmap.FindFile(m.Volumes, hostFile) == nil
}
