package render

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// Problem is a single error in the content of the repository.
type Problem struct {
	Overlay string
	// File is relative to the tree, or empty if it is unknown.
	File string
	// Line is the 1-based line number, or 0 if it is unknown.
	Line int
	// Pod is the namespace/name of the affected Pod, if any.
	Pod     string
	Field   string
	Message string
	// UndefinedVariable is the key of the node variable whose absence is the problem, if any.
	UndefinedVariable string
}

// String formats the problem on one line:
//
//	render overlay "overlays/cp": base/etcd.yaml line 12: Pod kube-system/etcd: spec.hostnetwork: unknown field
func (p Problem) String() string {
	msg := strictyaml.Problem{Field: p.Field, Message: p.Message}.String()
	if p.Pod != "" {
		msg = "Pod " + p.Pod + ": " + msg
	}
	if p.File != "" {
		msg = strictyaml.Problem{Line: p.Line, Message: msg}.StringWithFile(p.File)
	}
	if p.Overlay != "" {
		msg = fmt.Sprintf("render overlay %q: %s", p.Overlay, msg)
	}
	return msg
}

// Problems lists all errors in the content of the repository. Rendering the same input again produces the same
// Problems, whereas any other error from Overlays may be transient.
type Problems []Problem

// Error returns one line per problem.
func (ps Problems) Error() string { return strictyaml.JoinLines(ps, Problem.String) }

// sorted orders the problems by overlay, file and line, and removes consecutive duplicates.
func (ps Problems) sorted() Problems {
	slices.SortStableFunc(ps, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.Overlay, b.Overlay), cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line))
	})
	return slices.Compact(ps)
}

// toProblems returns the problems that err wraps. Any other error becomes a single problem.
func toProblems(err error) strictyaml.Problems {
	if problems, ok := errors.AsType[strictyaml.Problems](err); ok {
		return problems
	}
	return strictyaml.Problems{{Message: err.Error()}}
}
