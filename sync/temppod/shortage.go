package temppod

import (
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// Shortage is the set of things that a test has lacked for a verdict, and that a later attempt may have. It is zero if the
// test has a verdict, or if no wait can bring one.
type Shortage uint8

// These are the members of a Shortage.
const (
	// LacksRoom stands for the lock, for memory, for a place among the kubelet's Pods, and for a kubelet that answers in time.
	LacksRoom Shortage = 1 << iota
	// LacksTime means that the test has timed out, or that its program has ended as it does on an overloaded node.
	LacksTime
	// LacksBaseline means that the test has failed, and that its repetition with the current manifests has lacked time.
	LacksBaseline
)

// Has reports whether the set has one of the given members.
func (s Shortage) Has(members Shortage) bool { return s&members != 0 }

// NewStartError returns the inconclusive outcome of a test that could not be set up.
func NewStartError(cause error) error {
	isFull := errors.Is(cause, ErrNodeFull) || errors.Is(cause, manifestdir.ErrRehearsalRunning)
	if isFull || SuggestsOverload(cause.Error()) {
		return NewShortageError(LacksRoom, "%v", cause)
	}
	return NewVerdictError(Inconclusive, "%v", cause)
}

// ShortageOf returns the shortage in the outcome of a check, which may be nil.
func ShortageOf(err error) Shortage {
	if final, ok := errors.AsType[*VerdictError](err); ok {
		return final.Shortage
	}
	return 0
}

// NewShortageError returns an inconclusive outcome with a formatted message.
func NewShortageError(shortage Shortage, format string, args ...any) error {
	return &VerdictError{Verdict: Inconclusive, Message: fmt.Sprintf(format, args...), Shortage: shortage}
}

// overloadPattern matches the errors with which a program gives up on a node that is short of CPU time or memory. An API
// server ends with "timed out waiting for the condition" if one of its post-start hooks is too slow
// (k8s.io/apiserver/pkg/server/hooks.go, runPostStartHook).
var overloadPattern = regexp.MustCompile(`(?i)cannot allocate memory|out of memory|OOM-?killed|` +
	`resource temporarily unavailable|deadline exceeded|\btime(d )?-?out\b`)

// SuggestsOverload reports whether an error message may have been caused by a lack of CPU time or memory.
func SuggestsOverload(message string) bool { return overloadPattern.MatchString(message) }

// findShortage returns the shortage that an exit without a verdict suggests, given the program's error message. A killer
// of processes that use too much memory leaves no message, and neither does the kubelet at the Pod's deadline.
func (pod *Pod) findShortage(exit kubelet.Exit, text string) Shortage {
	if exit.Code == killedExitCode || pod.isPastDeadline() || SuggestsOverload(exit.Reason+"\n"+exit.Message+"\n"+text) {
		return LacksTime
	}
	return 0
}

func (pod *Pod) isPastDeadline() bool {
	return time.Since(pod.startedAt) >= time.Duration(*pod.Object.Spec.ActiveDeadlineSeconds)*time.Second
}
