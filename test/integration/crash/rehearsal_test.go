//go:build crash

package crash

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	// temporaryExtension ends the file name of a temporary Pod's manifest.
	temporaryExtension = ".perch-rehearsal"
	// temporaryVolumes is the directory for the files that temporary Pods mount.
	temporaryVolumes = "volumes/rehearsal"
)

var temporaryMountPattern = regexp.MustCompile(`path: (/.*/` + temporaryVolumes + `/[0-9a-f]{64})\n`)

// checkTemporaryPods returns an error unless each temporary Pod has a whole manifest, a deadline and its files. The
// kubelet starts such a Pod after a reboot, even if no agent runs.
func checkTemporaryPods(r *rig) error {
	files, err := filepath.Glob(filepath.Join(r.manifests(), "[^.]*"+temporaryExtension))
	if err != nil {
		return err
	}
	for _, file := range files {
		if _, err := readPod(file); err != nil {
			return err
		}
		data, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		mount := temporaryMountPattern.FindStringSubmatch(string(data))
		if mount == nil || !strings.Contains(string(data), "activeDeadlineSeconds: ") {
			return fmt.Errorf("a temporary Pod lacks its volume or its deadline: %q", data)
		}
		if digest, err := digestOfFolder(mount[1]); err != nil || digest != filepath.Base(mount[1]) {
			return fmt.Errorf("a temporary Pod mounts an incomplete directory: %v", err)
		}
	}
	return nil
}

// checkRehearsalIsRemoved returns an error if any file of a rehearsal is on the node.
func checkRehearsalIsRemoved(r *rig) error {
	var left []string
	for _, pattern := range []string{filepath.Join(r.manifests(), "*"+temporaryExtension+"*"), filepath.Join(r.node(), temporaryVolumes)} {
		matches, err := filepath.Glob(pattern)
		if err != nil {
			return err
		}
		left = append(left, matches...)
	}
	if len(left) > 0 {
		return fmt.Errorf("a rehearsal has left %v", left)
	}
	return nil
}

// afterDiskError returns the expectation for a node whose disk has returned errors. If they made a rehearsal inconclusive,
// the change proceeds as it would without one.
func (e *expectation) afterDiskError(r *rig) (*expectation, error) {
	m, err := readMemory(r.state())
	if e.unrehearsed != nil && m.Rehearsal != nil && len(m.Rehearsal.Inconclusive) > 0 {
		return e.unrehearsed, err
	}
	return e, err
}

// requireRehearsal fails a scenario whose undisturbed run does not write a temporary Pod with its files, or has no verdict.
func (e *expectation) requireRehearsal(t *testing.T, r *rig) {
	t.Helper()
	for _, name := range []string{temporaryExtension, temporaryVolumes} {
		if !slices.ContainsFunc(e.recording[r].steps, func(s step) bool { return strings.Contains(s.To, name) }) {
			t.Fatalf("%s writes no %s", e.scenario.name, name)
		}
	}
	hasPassed := e.memory.Rehearsal != nil && len(e.memory.Rehearsal.Inconclusive) == 0 && e.last.digest() != e.first.digest()
	isRefused := len(e.memory.Rejected) == 1 && len(e.contents["old.yaml"]) == 1
	if e.scenario.isRefused != isRefused || e.scenario.isRefused == hasPassed {
		t.Fatalf("%s ends with %+v", e.scenario.name, e.memory)
	}
}
