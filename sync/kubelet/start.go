package kubelet

import "regexp"

// StartProgress describes how far the start of a container has come.
type StartProgress struct {
	// IsListed is true if the kubelet is known to have read the Pod's manifest.
	IsListed bool
	// HasSandbox is true once the sandbox is ready. The kubelet pulls images and creates containers after that.
	HasSandbox bool
	// LacksImage is true if there is a sandbox, but the container's image is not on the node.
	LacksImage bool
	IsRunning  bool
	// IsRejected is true if the kubelet has not admitted the Pod.
	IsRejected bool
	// Reason and Message explain the rejection, or why the kubelet has failed to start the container. A failed
	// sandbox has neither.
	Reason, Message string
}

// missingProgramPattern matches the errors of runc (libcontainer/standard_init_linux.go, through Go's exec.LookPath) and of crun
// (src/libcrun/container.c) for a program that is missing or not executable.
var missingProgramPattern = regexp.MustCompile(`(?i)\bexec: .*(executable file not found|no such file or directory|permission denied|is a directory)|` +
	`executable file .* not found|open executable`)

// IsMissingProgram reports whether an error of the runtime means that a container's program cannot be executed.
func IsMissingProgram(message string) bool { return missingProgramPattern.MatchString(message) }
