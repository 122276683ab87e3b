package temppod

import (
	"errors"
	"fmt"
	"regexp"

	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// Shortage is the set of things that a test has lacked for a verdict, and that a later attempt may have. It is zero if the
// test has a verdict, or if no wait can bring one.
type Shortage uint8

// These are the members of a Shortage.
const (
	// LacksRoom stands for the lock, for memory, and for a place among the kubelet's Pods.
	LacksRoom Shortage = 1 << iota
	// LacksTime means that the test has timed out, or that its program has ended as it does on an overloaded node.
	LacksTime
	// LacksBaseline means that the test has failed, and that its repetition with the current manifests has lacked time.
	LacksBaseline
)

// Has reports whether the set has one of the given members.
func (s Shortage) Has(members Shortage) bool { return s&members != 0 }

// ShortageOf returns the shortage that has caused an error, which may be nil.
func ShortageOf(err error) Shortage {
	if errors.Is(err, ErrNodeFull) || errors.Is(err, manifestdir.ErrRehearsalRunning) {
		return LacksRoom
	}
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

// findShortage returns the shortage that an exit without a verdict suggests, given the program's error message.
func findShortage(exit kubelet.Exit, text string) Shortage {
	if SuggestsOverload(exit.Reason + "\n" + exit.Message + "\n" + text) {
		return LacksTime
	}
	return 0
}
