package guard

import (
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// FindKMSPlugins returns the Pods of a set that mount the directory of a KMS socket of its API server. Without read, only
// an encryption configuration in the repository is known.
func FindKMSPlugins(set render.Manifests, read FileReader) render.Manifests {
	return selectListeners(set, findKMSSockets(set, read))
}

// findKMSSockets returns the host paths of the sockets, and the names of abstract ones.
func findKMSSockets(set render.Manifests, read FileReader) (sockets []string) {
	for _, m := range set {
		server, _ := controlplane.Find(m.Pod, apiServer)
		file := server.Get(encryptionFlag)
		if file == "" {
			continue
		}
		// A configuration that cannot be read names no plugin.
		data, _ := findInstances(render.Manifests{m}, apiServer)[0].readFile(file)
		if read != nil {
			data, _ = read(m, server.Container, file)
		}
		config, _ := controlplane.ParseEncryptionConfig(data)
		for _, socket := range config.KMSSockets() {
			if strings.HasPrefix(socket, "@") {
				sockets = append(sockets, socket)
			} else if onHost, err := controlplane.HostFile(m.Pod, server.Container, socket); err == nil {
				sockets = append(sockets, onHost)
			}
		}
	}
	return sockets
}

// selectListeners omits a Pod that mounts a directory further up, as a log collector may.
func selectListeners(set render.Manifests, sockets []string) (plugins render.Manifests) {
	for _, m := range set {
		if slices.ContainsFunc(sockets, func(socket string) bool { return canListen(m, socket) }) && len(controlplane.Detect(m.Pod)) == 0 {
			plugins = append(plugins, m)
		}
	}
	return plugins
}

func canListen(m render.Manifest, socket string) bool {
	if strings.HasPrefix(socket, "@") {
		return strings.Contains(string(m.Data), socket)
	}
	return slices.ContainsFunc(controlplane.LongRunningContainers(m.Pod.Spec), func(container corev1.Container) bool {
		return slices.ContainsFunc(container.VolumeMounts, func(mount corev1.VolumeMount) bool {
			dir, err := controlplane.HostFile(m.Pod, container, mount.MountPath)
			return err == nil && !mount.ReadOnly && path.Clean(dir) == path.Dir(socket)
		})
	})
}

// checkKMSPlugins objects to other settings for a plugin in use. An API server keeps its data keys in memory, so it stays ready with a
// plugin that has another key, and wraps the next data key with that (k8s.io/apiserver/pkg/server/options/encryptionconfig,
// rotateDEKOnKeyIDChange). From then on, neither version of the plugin can decrypt everything.
func checkKMSPlugins(c Change) (objections []Objection) {
	if c.IsDriftRepair {
		return nil
	}
	for _, socket := range findKMSSockets(c.establishedPods(), c.ReadFile) {
		before, after := selectListeners(c.establishedPods(), []string{socket}), selectListeners(c.After, []string{socket})
		if len(withoutSettingsOf(after, before)) == 0 {
			continue
		}
		for _, plugin := range withoutSettingsOf(before, after) {
			const reason = "its command, arguments, environment or files change; with another key, it would look healthy until the API server restarts, " +
				"and a revert would then lose the newer Secrets; to change the key, add a second plugin as docs/secrets.md describes"
			objections = appendUnique(objections, KMSPluginSettings.Object(reason, plugin))
		}
	}
	return objections
}

// CheckKMSSockets objects to each new KMS socket of a replaced API server at which nothing listens, unless a sidecar or an
// incoming Pod may do so. A Pod that has been written is no longer incoming, so a change repeats this check before it stops
// the API server.
func CheckKMSSockets(c Change, host Host) (objections []Objection) {
	m, _, isChanged := findAPIServer(c.listIncomingPods())
	if _, _, isInstalled := findAPIServer(c.Before); !isChanged || !isInstalled || hasOtherPrograms(m) {
		return nil
	}
	known := findKMSSockets(slices.Concat(c.Before, c.Confirmed), c.ReadFile)
	for _, socket := range findKMSSockets(render.Manifests{m}, c.ReadFile) {
		if slices.Contains(known, socket) {
			continue
		}
		found := host.InspectPath(socket) // An abstract socket has no path, so it is unknown.
		mayHaveListener := found.Kind == PathUnknown || (found.Kind == PathSocket && !host.IsSocketAbandoned(found.Resolved))
		if mayHaveListener || c.mayOtherPodWrite(host, m, found.Resolved) {
			continue
		}
		description := string(found.Kind)
		if found.Kind == PathSocket {
			description = "a socket without a listener"
		}
		reason := fmt.Sprintf("this path is %s on this node, so the API server would not become ready; "+
			"start the plugin, or make its socket and the endpoint in the encryption configuration agree", description)
		objections = appendUnique(objections, KMSSocket.Object(reason, m, socket))
	}
	return objections
}

// withoutSettingsOf returns the Pods of a set whose settings none of the others has, whatever its name.
func withoutSettingsOf(set, others render.Manifests) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool {
		return slices.ContainsFunc(others, func(other render.Manifest) bool { return HasSameKMSSettings(m, other) })
	})
}

// HasSameKMSSettings reports whether two versions of a KMS plugin are configured for the same key.
func HasSameKMSSettings(a, b render.Manifest) bool {
	return slices.Equal(listSettings(a.Pod), listSettings(b.Pod))
}

// listSettings returns whatever can select a key. The host path of a ConfigMap or a Secret has the digest of its files.
func listSettings(pod *corev1.Pod) (settings []string) {
	for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		settings = slices.Concat(settings, container.Command, container.Args)
		for _, variable := range container.Env {
			settings = append(settings, variable.String())
		}
		for _, mount := range container.VolumeMounts {
			source, _ := controlplane.HostFile(pod, container, mount.MountPath) // Other volumes start empty.
			settings = append(settings, mount.MountPath, source)
		}
	}
	return settings
}
