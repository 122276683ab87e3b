package render

import (
	"errors"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/kustomize/kyaml/filesys"
)

// renderInBatch renders the overlay "o" of a new batch, and returns the process that batches have used last.
func renderInBatch(t *testing.T, tree string) (*childProcess, error) {
	t.Helper()
	_, err := NewBatch(treeOf(tree)).Overlays(t.Context(), []string{"o"}, "cp-1")
	return batchRunner.process, err
}

func TestChildRunner_ReusesItsProcess(t *testing.T) {
	inItsOwnProcess(t)
	first, err := renderInBatch(t, one(""))
	if err != nil {
		t.Fatal(err)
	}
	t.Run("an error of kustomize keeps the process", func(t *testing.T) {
		broken := one("patches: [{patch: '[{op: remove, path: /nothing}]', target: {kind: Pod}}]")
		if process, err := renderInBatch(t, broken); process != first || !errors.As(err, new(Problems)) {
			t.Errorf("got process %p instead of %p, and %v", process, first, err)
		}
	})
	t.Run("the timeout applies to each build", func(t *testing.T) {
		first.limits.timeout = time.Nanosecond
		if _, err := renderInBatch(t, one("")); !errors.Is(err, errRenderTimeout) || !first.hasExited {
			t.Errorf("got %v, and the process has exited: %t", err, first.hasExited)
		}
	})
	t.Run("a killed process is not blamed on the repository", func(t *testing.T) {
		process, err := renderInBatch(t, one(""))
		if err != nil {
			t.Fatal(err)
		}
		if err := process.cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		if _, err := renderInBatch(t, one("")); err == nil || errors.As(err, new(Problems)) {
			t.Errorf("got %v", err)
		}
	})
	t.Run("stop waits for the process", func(t *testing.T) {
		process, err := renderInBatch(t, one(""))
		if err != nil {
			t.Fatal(err)
		}
		if batchRunner.stop(); process.cmd.ProcessState == nil || !process.cmd.ProcessState.Success() {
			t.Errorf("the process has the state %v", process.cmd.ProcessState)
		}
	})
}

func TestChildRunner_ReplacesAProcessThatCouldAffectLaterBuilds(t *testing.T) {
	inItsOwnProcess(t)
	for name, c := range map[string]struct {
		kustomization, file string
		wantExit            bool
	}{
		"an ordinary build":    {"resources: []\nnamePrefix: a", "", false},
		"a schema of its own":  {"openapi: {path: file}", `{"definitions": {}}`, true},
		"a build of much data": {"resources: []\nnamePrefix: a", strings.Repeat("x", maxReusedMemoryBytes/3), true},
	} {
		t.Run(name, func(t *testing.T) {
			memory := filesys.MakeFsInMemory()
			err := errors.Join(memory.WriteFile(memoryRoot+"/kustomization.yaml", []byte(c.kustomization)),
				memory.WriteFile(memoryRoot+"/file", []byte(c.file)))
			if err != nil {
				t.Fatal(err)
			}
			if _, err := batchRunner.run(memory, memoryRoot); err != nil || batchRunner.process.hasExited != c.wantExit {
				t.Errorf("got %v, and the process has exited: %t", err, batchRunner.process.hasExited)
			}
		})
	}
}
