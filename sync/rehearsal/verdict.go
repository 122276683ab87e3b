package rehearsal

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/kubelet"
)

const (
	maxErrorLines = 10
	maxErrorBytes = 1000
	// maxProgramExitCode is the highest exit code of a program that has run. Shells, wrappers and container runtimes use
	// higher codes for a command that they could not start or that a signal ended.
	maxProgramExitCode = 123
)

// environmentPattern matches errors that the rehearsal itself or the state of the node may have caused.
var environmentPattern = regexp.MustCompile(`(?i)read-only file system|address already in use|no space left on device|cannot allocate memory|` +
	`out of memory|too many open files|resource temporarily unavailable|connection refused|deadline exceeded|context canceled|i/o timeout|` + scratchDir + `/|` +
	filesDir + `/\S+: permission denied`) // SELinux may deny access to the volumes directory.

// observe checks a trial once, and reports whether it has a result.
func (r *Rehearser) observe(ctx context.Context, t *trial) (Result, bool) {
	exits, err := r.Node.ExitedContainers(ctx, t.manifest)
	if err != nil {
		t.waitingFor = err.Error()
		return Result{}, false
	}
	var passed []string
	for _, s := range t.steps {
		exit, hasExited := exits[s.container]
		switch {
		case hasExited && (exit.Code != 0 || s.kind == stepStart):
			return t.judgeExit(s, exit), true
		case s.kind == stepStart:
			if exit, hasExited := exits[etcdContainer]; hasExited {
				return t.newResult(Inconclusive, fmt.Sprintf("the temporary etcd exited with code %d", exit.Code)), true
			}
			if !r.isAPIServerReady(ctx, t) {
				return Result{}, false
			}
			passed = append(passed, "became ready with an empty etcd")
		case !hasExited:
			t.waitingFor = s.program + " has not started or not finished"
			return Result{}, false
		case s.kind == stepArguments:
			passed = append(passed, s.program+" accepted its arguments")
		default:
			passed = append(passed, s.program+" succeeded")
		}
	}
	return t.newResult(Passed, strings.Join(passed, " and ")), true
}

// judgeExit returns the result for a step whose container has ended without success.
func (t *trial) judgeExit(s step, exit kubelet.Exit) Result {
	text := extractError(s.kind, exit.Log)
	result := t.newResult(Failed, fmt.Sprintf("%s exited with code %d", s.program, exit.Code))
	switch {
	case exit.Code > maxProgramExitCode || exit.Code <= 0 || exit.Reason == "OOMKilled":
		result.Verdict = Inconclusive
		result.Message += " (" + sanitize.Message(strings.TrimSuffix(exit.Reason+": "+exit.Message, ": "), maxErrorBytes) + ")"
	case !isOwnError(s.kind, exit.Code, text):
		result.Verdict = Inconclusive
	case environmentPattern.MatchString(text), s.kind != stepArguments && t.mentionsUncertainPath(text), s.kind == stepCommand && t.lacksFiles:
		result.Verdict = Inconclusive
		result.Message += ", possibly only because it ran in a rehearsal"
	case s.kind == stepArguments:
		result.Message = s.program + " rejected its arguments"
		result.HasBadArguments = true
	}
	// With --version, a program reads no files. Otherwise it may quote them: the API server prints a malformed encryption
	// configuration with its keys.
	switch {
	case text == "":
	case s.kind != stepArguments && t.mountsPrivateFiles:
		result.Output = text
	default:
		result.Message += ": " + text
	}
	return result
}

// isOwnError reports whether a program has ended because it found an error, rather than by a crash or a signal. A Go program
// that is process 1 of its container exits with 2, and prints nothing, if it is terminated.
func isOwnError(kind stepKind, code int32, text string) bool {
	switch kind {
	case stepStart: // The API server returns its errors with code 1 (k8s.io/component-base/cli, Run).
		return code == 1 && text != ""
	case stepArguments:
		return text != ""
	default:
		return code != 2 || text != ""
	}
}

func (t *trial) mentionsUncertainPath(text string) bool {
	return slices.ContainsFunc(t.uncertainPaths, func(path string) bool { return strings.Contains(text, path) })
}

// commandFailedPattern matches the line in which a Kubernetes component reports the error that ends it. The prefix
// depends on whether logging was set up (k8s.io/component-base/cli, Run).
var commandFailedPattern = regexp.MustCompile(`(?m)^Error: |"command failed",? ?(err=)?`)

// extractError returns the part of a log that explains why a program has failed.
func extractError(kind stepKind, log string) string {
	if kind != stepCommand {
		if matches := commandFailedPattern.FindAllStringIndex(log, -1); matches != nil {
			log = log[matches[len(matches)-1][1]:]
			if quoted, err := strconv.QuotedPrefix(log); err == nil && strings.HasPrefix(log[len(quoted):], "\n") {
				log, _ = strconv.Unquote(quoted) // QuotedPrefix has checked the syntax.
			}
		} else if before, _, hasUsage := strings.Cut(log, "\nUsage:"); hasUsage { // etcd prints its usage after the error.
			log = before
		}
	}
	lines := strings.Split(strings.TrimSpace(log), "\n")
	lines = lines[max(0, len(lines)-maxErrorLines):]
	for i, line := range lines {
		lines[i] = sanitize.Message(line, maxErrorBytes)
	}
	return sanitize.TruncateMiddle(strings.Join(lines, "\n"), maxErrorBytes)
}
