// Package container runs short commands in images with docker or podman. The images come from a change that nobody has
// reviewed yet, so a command gets no network, no mounts and almost no privileges.
package container

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"

	"github.com/perch-gitops/perch/internal/sanitize"
)

const (
	pullTimeout = 10 * time.Minute
	runTimeout  = time.Minute
	// removeTimeout limits the removal of a container that has not ended by itself.
	removeTimeout = 30 * time.Second
	// maxOutputBytes holds the usage text that follows the error of a component.
	maxOutputBytes  = 256 << 10
	maxMessageBytes = 500
)

// isolationFlags have the same meaning for both engines. The official kube-apiserver has the file capability
// NET_BIND_SERVICE, and the kernel does not execute it without (k8s.io/kubernetes/build/server-image/kube-apiserver).
var isolationFlags = []string{"--network=none", "--read-only", "--cap-drop=ALL", "--cap-add=NET_BIND_SERVICE", "--security-opt=no-new-privileges"}

// Engine is docker or podman. It remembers all results, and is not safe for concurrent use.
type Engine struct {
	program string
	// pulls and exits are keyed by image and by command line.
	pulls map[string]error
	exits map[string]Exit
}

// Exit is the result of a command. A code from 125 comes from the engine or from a signal.
type Exit struct {
	Code   int
	Output string
}

// NewEngine returns the engine with the given name, which must be docker or podman.
func NewEngine(name string) (*Engine, error) {
	if name != "docker" && name != "podman" {
		return nil, errors.New("must be docker or podman")
	}
	return &Engine{program: name, pulls: map[string]error{}, exits: map[string]Exit{}}, nil
}

func (e *Engine) String() string { return e.program }

// Run runs a command in an image, unless it has done so before. It returns an error if the command has no exit code.
func (e *Engine) Run(ctx context.Context, image string, command []string) (Exit, error) {
	// This is how a node completes a short name, whereas podman would search registries for it.
	named, err := reference.ParseDockerRef(image)
	if err != nil {
		return Exit{}, fmt.Errorf("failed to pull image %s: %w", image, err)
	}
	image = named.String()
	key := fmt.Sprintf("%s %q", image, command)
	if exit, isKnown := e.exits[key]; isKnown {
		return exit, nil
	}
	if _, isKnown := e.pulls[image]; !isKnown {
		e.pulls[image] = e.pull(ctx, image)
	}
	if err := e.pulls[image]; err != nil {
		return Exit{}, fmt.Errorf("failed to pull image %s with %s: %w", image, e.program, err)
	}
	name := "perch-" + strings.ToLower(rand.Text())
	flags := []string{"run", "--rm", "--pull=never", "--name=" + name, "--entrypoint=" + command[0]}
	exit, err := e.execute(ctx, runTimeout, slices.Concat(flags, isolationFlags, []string{image}, command[1:])...)
	if err != nil { // The container outlives its client.
		_, _ = e.execute(context.WithoutCancel(ctx), removeTimeout, "rm", "--force", name) //nolint:errcheck // It may not exist.
		return Exit{}, fmt.Errorf("run %s in image %s: %w", command[0], image, err)
	}
	e.exits[key] = exit
	return exit, nil
}

// pull pulls an image unless the engine has it.
func (e *Engine) pull(ctx context.Context, image string) error {
	if exit, err := e.execute(ctx, runTimeout, "image", "inspect", image); err != nil || exit.Code == 0 {
		return err
	}
	exit, err := e.execute(ctx, pullTimeout, "pull", "--quiet", image)
	if err == nil && exit.Code != 0 {
		lines := strings.Split(strings.TrimSpace(exit.Output), "\n")
		return errors.New(sanitize.Message(lines[len(lines)-1], maxMessageBytes))
	}
	return err
}

func (e *Engine) execute(ctx context.Context, timeout time.Duration, arguments ...string) (Exit, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no result after %s", timeout))
	defer cancel()
	output := &limitedBuffer{}
	command := exec.CommandContext(ctx, e.program, arguments...) //nolint:gosec // Words from the repository follow the image, or are values of flags.
	command.Stdout = output
	command.Stderr = output
	command.WaitDelay = time.Second
	err := command.Run()
	if ctx.Err() != nil {
		return Exit{}, context.Cause(ctx)
	}
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		return Exit{}, err
	}
	return Exit{Code: command.ProcessState.ExitCode(), Output: string(output.data)}, nil
}

// limitedBuffer keeps the first maxOutputBytes.
type limitedBuffer struct{ data []byte }

func (b *limitedBuffer) Write(p []byte) (int, error) {
	b.data = append(b.data, p[:min(len(p), maxOutputBytes-len(b.data))]...)
	return len(p), nil
}
