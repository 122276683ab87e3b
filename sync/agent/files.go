package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// maxSeenPaths limits how many paths that no installed Pod needs are remembered for a rollback or a repair.
const maxSeenPaths = 500

// Host describes what the agent's process may do on this machine.
type Host interface {
	// FindAccessProblems returns the directories that the agent must write to, but cannot.
	FindAccessProblems() []lifecycle.Advice
	// IsHidden reports whether the agent cannot see a path, even if it exists.
	IsHidden(path string) bool
}

// fileWatch warns about what would fail at the next change or restart. A running Pod keeps its mounts and has read its files,
// so it stays healthy without them. Only a path that has existed counts, because a program may create a file or do without it.
type fileWatch struct {
	host     Host
	dir      *manifestdir.Dir
	stateDir string
	log      logrus.FieldLogger
	warnings *warningSource
}

func (w *fileWatch) check(context.Context) {
	scan, err := w.dir.Scan()
	if err != nil {
		return // The sync reports the error.
	}
	advice := w.host.FindAccessProblems()
	stored := state.ReadHostFiles(w.stateDir)
	seen := slices.Clone(stored)
	var needed []string
	for _, manifest := range scan.Pods() {
		var gone []string
		for _, file := range listNeededPaths(manifest.Pod) {
			needed = append(needed, file.path, regularFilePrefix+file.path)
			if !w.host.IsHidden(file.path) && file.trackPresence(&seen) {
				gone = append(gone, file.path)
			}
		}
		if len(gone) > 0 {
			advice = append(advice, adviseOnMissingPaths(manifest.String(), gone))
		}
	}
	advice = append(advice, adviseOnDuplicates(scan.Pods())...)
	w.warnings.replace(state.NewWarnings(state.WarningFiles, advice...))
	if len(seen) > len(needed)+maxSeenPaths {
		seen = slices.DeleteFunc(seen, func(path string) bool { return !slices.Contains(needed, path) })
	}
	if !slices.Equal(seen, stored) {
		if err := state.SaveHostFiles(w.stateDir, seen); err != nil {
			w.log.WithError(err).Debug("failed to record the files that the Pods need")
		}
	}
}

// adviseOnDuplicates reports the Pods that several files define, as after an editor has left a backup.
func adviseOnDuplicates(installed render.Manifests) (advice []lifecycle.Advice) {
	firstFiles := map[string]string{}
	for _, manifest := range installed {
		if first, exists := firstFiles[manifest.String()]; exists {
			problem := fmt.Sprintf("both %s and %s define Pod %s, and the kubelet runs only one of them", first, manifest.File, manifest)
			advice = append(advice, lifecycle.Advice{Problem: problem, Fix: "move the copy out of the manifest directory"})
		} else {
			firstFiles[manifest.String()] = manifest.File
		}
	}
	return advice
}

func adviseOnMissingPaths(pod string, paths []string) lifecycle.Advice {
	const maxNamed = 5
	paths = slices.Compact(slices.Sorted(slices.Values(paths)))
	return lifecycle.Advice{
		Problem: fmt.Sprintf("Pod %s may not survive a restart, because a path that it needs has disappeared", pod),
		Detail:  lists.JoinFirst(paths, maxNamed),
		Fix:     "put it back, or push a commit that no longer uses it",
	}
}

// neededPath is a host path that neither the kubelet nor the Pod creates.
type neededPath struct {
	path  string
	isDir bool
}

// regularFilePrefix marks a second entry for each seen path that was a regular file. A volume without a type may name a directory too.
const regularFilePrefix = "file:"

// trackPresence adds a path that exists to those that have been seen, and reports whether one of those has disappeared.
func (p neededPath) trackPresence(seen *[]string) (isGone bool) {
	info, err := os.Stat(p.path)
	var entries []string
	switch {
	case err != nil:
		return errors.Is(err, fs.ErrNotExist) && slices.Contains(*seen, p.path)
	case p.isDir && !info.IsDir():
		return slices.Contains(*seen, p.path)
	case p.isDir:
		entries = []string{p.path}
	case info.IsDir(): // The container runtime creates a directory in the place of a missing file that a volume without a type names.
		return slices.Contains(*seen, regularFilePrefix+p.path)
	case info.Mode().IsRegular():
		entries = []string{p.path, regularFilePrefix + p.path}
	}
	*seen = append(*seen, slices.DeleteFunc(entries, func(entry string) bool { return slices.Contains(*seen, entry) })...)
	return false
}

// listNeededPaths omits ConfigMaps and Secrets, which the agent restores. The rules for volumes are the kubelet's
// (pkg/volume/hostpath, checkTypeInternal and makeFile).
func listNeededPaths(pod *corev1.Pod) (paths []neededPath) {
	for _, volume := range pod.Spec.Volumes {
		if volume.HostPath == nil {
			continue
		}
		hostPath, kind := path.Clean(volume.HostPath.Path), corev1.HostPathUnset
		if volume.HostPath.Type != nil {
			kind = *volume.HostPath.Type
		}
		switch kind {
		case corev1.HostPathFile, corev1.HostPathUnset:
			paths = append(paths, neededPath{path: hostPath})
		case corev1.HostPathDirectory:
			paths = append(paths, neededPath{path: hostPath, isDir: true})
		case corev1.HostPathFileOrCreate:
			paths = append(paths, neededPath{path: path.Dir(hostPath), isDir: true})
		default:
		}
	}
	components := controlplane.Detect(pod)
	for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		// Apart from logs, the control plane writes no file that a flag names. Another program may.
		isComponent := slices.ContainsFunc(components, func(c controlplane.Component) bool { return c.Container.Name == container.Name })
		for _, name := range controlplane.ListFlagPaths(container) {
			hostPath, err := controlplane.HostFile(pod, container, name)
			if err == nil && (isComponent || controlplane.IsMountedReadOnly(container, name)) {
				paths = append(paths, neededPath{path: hostPath})
			}
		}
	}
	return slices.DeleteFunc(paths, func(p neededPath) bool { return strings.HasPrefix(p.path+"/", configmap.Root+"/") })
}
