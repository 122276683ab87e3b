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
// (find_executable in src/libcrun/utils.c, and src/libcrun/container.c before 1.21) for a program that is missing or not
// executable.
var missingProgramPattern = regexp.MustCompile(`(?i)\bexec: .*(executable file not found|no such file or directory|permission denied|is a directory)|` +
	`executable file .* not found|open executable|cannot find .* in \$PATH|` +
	`the path .* (exists but it is not executable|is not a regular file)`)

// failedOpenPattern matches crun's error for the remaining ways in which access(2) rejects the path of a program.
var failedOpenPattern = regexp.MustCompile("(?i)\\bopen `([^`]*)`: " +
	"(permission denied|not a directory|too many levels of symbolic links|file name too long)")

// runtimePathPattern matches the paths of cgroups, devices, and the runtime's own state. crun uses the same text if it cannot
// open one of those, which is a fault of the node.
var runtimePathPattern = regexp.MustCompile(`^/(sys|proc|dev|run|var/run|var/lib/(containers|containerd|kubelet))(/|$)`)

// IsMissingProgram reports whether an error of the runtime means that a container's program cannot be executed.
func IsMissingProgram(message string) bool {
	if match := failedOpenPattern.FindStringSubmatch(message); match != nil && !runtimePathPattern.MatchString(match[1]) {
		return true
	}
	return missingProgramPattern.MatchString(message)
}
