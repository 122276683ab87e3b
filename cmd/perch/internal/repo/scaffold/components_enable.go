package scaffold

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/internal/controlplane"
)

// EnableFastRestarts returns the files that make the base list the component for fast restarts. They include the component
// only if the repository lacks it. There are none if the repository has no base, if it already uses that component or the
// graceful one, or if the nodes have all the settings. The caller must render the result, and call CheckFastRestarts.
func EnableFastRestarts(tree fs.FS, overlays []string, nodes [][]*corev1.Pod) (map[string][]byte, error) {
	used := readSources(tree, overlays...).directories
	text := generateFastRestartsComponent(nodes)
	isEnabled := slices.Contains(used, FastRestartsDir) || slices.Contains(used, gracefulDir)
	if isEnabled || text == "" || !slices.Contains(used, baseDir) {
		return nil, nil
	}
	name, data, err := edit.AddComponent(tree, baseDir, FastRestartsDir)
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{name: data}
	if _, err := fs.Stat(tree, FastRestartsDir); errors.Is(err, fs.ErrNotExist) {
		files[FastRestartsFile] = []byte(text)
	} else if err != nil {
		return nil, err
	}
	return files, nil
}

// CheckFastRestarts returns an error if the component for fast restarts takes anything away from a Pod. That happens if the
// base has changed since the component was written, or if an overlay sets only a part of a probe's timing.
func CheckFastRestarts(before, after *corev1.Pod) error {
	if controlplane.GracePeriodSeconds(after) < controlplane.GracePeriodSeconds(before) {
		return errors.New("it would shorten the grace period")
	}
	for _, old := range controlplane.Detect(before) {
		next, _ := controlplane.Find(after, old.Name)
		for _, flag := range old.Flags() {
			if !slices.Equal(old.Values(flag), next.Values(flag)) {
				return fmt.Errorf("it would change or repeat --%s", flag)
			}
		}
		oldProbe, nextProbe := old.Container.StartupProbe, next.Container.StartupProbe
		if oldProbe != nil && (nextProbe == nil || readProbeTiming(nextProbe).patienceSeconds() < readProbeTiming(oldProbe).patienceSeconds()) {
			return errors.New("the startup probe would give up sooner")
		}
		isKilledEarly := controlplane.GracePeriodSeconds(after) <= controlplane.ShutdownSeconds(next.Get)
		if isKilledEarly && controlplane.ShutdownSeconds(next.Get) > controlplane.ShutdownSeconds(old.Get) {
			return errors.New("the grace period would be too short for the shutdown flags")
		}
	}
	return nil
}
