package render

import (
	"io/fs"
	"sync"

	"sigs.k8s.io/kustomize/api/provider"
	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/kyaml/filesys"
)

// kustomize cannot be canceled, and a few kilobytes of input can make it use unbounded memory: a JSON patch can copy
// its own copies, and each replacement can double the previous one. The agent therefore runs kustomize in a child
// process that can be killed and whose memory is limited by the kernel.

// childCommand is the command that runs Child. If it is empty, builds run in this process.
var childCommand []string

// batchRunner runs the builds of all batches, because starting a process takes longer than most builds. It is nil if
// builds run in this process.
var batchRunner *childRunner

// Isolate makes all later builds run in a child process. The command must call Child. Call Isolate at program startup.
//
// The builds of a Batch share a process, which the returned function stops. Every other build has its own.
func Isolate(command ...string) (stop func()) {
	childCommand = command
	batchRunner = nil
	if len(command) == 0 {
		return func() {}
	}
	batchRunner = &childRunner{command: command, limits: defaultLimits}
	return batchRunner.stop
}

// maxChildMemoryBytes limits the memory of one build. A build of 500 Pods of 4 KB each uses about a tenth of it.
const maxChildMemoryBytes = 512 << 20

// newChildRunner returns a runFunc that runs each build in a new child process with the given limits.
func newChildRunner(command []string, l limits) runFunc {
	return func(memory filesys.FileSystem, dir string) (resmap.ResMap, error) {
		runner := &childRunner{command: command, limits: l}
		defer runner.stop()
		return runner.run(memory, dir)
	}
}

// childRunner runs builds in a child process, one at a time. It starts a process whenever it has none. The limits apply
// to each build.
type childRunner struct {
	command []string
	limits  limits

	mu      sync.Mutex
	process *childProcess
}

// run is a runFunc.
func (r *childRunner) run(memory filesys.FileSystem, dir string) (resmap.ResMap, error) {
	files, err := readAllFiles(memory)
	if err != nil {
		return nil, err
	}
	response, err := r.build(buildRequest{dir, files})
	if err != nil {
		return nil, err
	}
	return resmap.NewFactory(provider.NewDefaultDepProvider().GetResourceFactory()).NewResMapFromBytes(response)
}

func (r *childRunner) build(request buildRequest) (response []byte, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.process == nil || r.process.hasExited {
		if r.process, err = startChild(r.command, r.limits); err != nil {
			return nil, err
		}
	}
	return r.process.build(request)
}

// stop ends an idle process. It does not wait for a canceled build, whose process ends with its timeout or its parent.
func (r *childRunner) stop() {
	if !r.mu.TryLock() {
		return
	}
	defer r.mu.Unlock()
	if r.process != nil && !r.process.hasExited {
		r.process.wait() //nolint:errcheck // All responses have been read.
	}
}

// readAllFiles returns all files that kustomize can read, by path.
func readAllFiles(memory filesys.FileSystem) (map[string][]byte, error) {
	files := map[string][]byte{}
	return files, memory.Walk(memoryRoot, func(name string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			files[name], err = memory.ReadFile(name)
		}
		return err
	})
}
