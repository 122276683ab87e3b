package testutil

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Runner runs commands to their end, such as those of perch and of its manual.
type Runner struct {
	t   testing.TB
	ctx context.Context
	dir string
	env []string
}

// In returns a Runner that works in dir, and adds variables to the test's environment.
func In(t testing.TB, dir string, env ...string) Runner {
	return Isolated(t, dir, append(os.Environ(), env...)...)
}

// Isolated is like In, but the commands get only the given variables.
func Isolated(t testing.TB, dir string, env ...string) Runner {
	ctx := t.Context()
	if ctx.Err() != nil {
		ctx = context.WithoutCancel(ctx) // The test is cleaning up.
	}
	return Runner{t: t, ctx: ctx, dir: dir, env: append([]string{}, env...)}
}

// WithContext returns a Runner whose commands end with ctx instead of the test.
func (r Runner) WithContext(ctx context.Context) Runner {
	r.ctx = ctx
	return r
}

// Path returns the variable PATH with additional directories in front.
func Path(dirs ...string) string { return "PATH=" + strings.Join(append(dirs, os.Getenv("PATH")), ":") }

// Run runs a command in the test's own directory and environment.
func Run(t testing.TB, program string, args ...string) Result { return In(t, "").Run(program, args...) }

// Run runs a command, and combines both of its streams in the result's Output.
func (r Runner) Run(program string, args ...string) Result {
	var output strings.Builder
	return r.run(&output, &output, program, args)
}

// Query is like Run, but keeps the standard error out of the result's Output.
func (r Runner) Query(program string, args ...string) Result {
	var stdout, stderr strings.Builder
	result := r.run(&stdout, &stderr, program, args)
	result.Stderr = stderr.String()
	return result
}

// Script runs a script that stops at its first failure.
func (r Runner) Script(script string) Result { return r.Run("bash", "-euo", "pipefail", "-c", script) }

func (r Runner) run(stdout, stderr *strings.Builder, program string, args []string) Result {
	command := exec.CommandContext(r.ctx, program, args...) //nolint:gosec // The test names the program.
	command.Dir, command.Env, command.Stdout, command.Stderr = r.dir, r.env, stdout, stderr
	err := command.Run()
	if command.ProcessState == nil && r.ctx.Err() == nil {
		r.t.Errorf("start %s: %v", command, err) // This must not pass for an expected failure.
	}
	return Result{Code: command.ProcessState.ExitCode(), Err: err, Output: stdout.String(), t: r.t, command: command.String()}
}

// Result describes a command that has ended. Err is nil if Code is 0.
type Result struct {
	Code           int
	Err            error
	Output, Stderr string
	t              testing.TB
	command        string
}

// Want fails the test unless the command has exited with code and printed all texts. It returns Output.
func (r Result) Want(code int, texts ...string) string {
	r.t.Helper()
	if r.Code != code {
		r.t.Fatalf("%s exited with %d, want %d:\n%s%s", r.command, r.Code, code, r.Output, r.Stderr)
	}
	for _, text := range texts {
		if !strings.Contains(r.Output+r.Stderr, text) {
			r.t.Fatalf("the output of %s lacks %q:\n%s%s", r.command, text, r.Output, r.Stderr)
		}
	}
	return r.Output
}

// Decode fails the test unless Output is JSON that fits value.
func (r Result) Decode(value any) Result {
	r.t.Helper()
	if err := json.Unmarshal([]byte(r.Output), value); err != nil {
		r.t.Fatalf("%s exited with %d: %v\n%s%s", r.command, r.Code, err, r.Output, r.Stderr)
	}
	return r
}
