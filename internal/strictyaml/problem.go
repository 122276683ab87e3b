package strictyaml

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// Problem is a single error in a document. `perch config check` prints its JSON form.
type Problem struct {
	// Line is the 1-based line number, or 0 if it is unknown.
	Line int `json:"line,omitempty"`
	// Field is a path such as source.schedule or spec.containers[0].image. It is empty for the whole document.
	Field   string `json:"field,omitempty"`
	Message string `json:"message"`
	// Fix is a remedy that Message does not contain, or empty.
	Fix string `json:"fix,omitempty"`
	// IsUnknownField is true if the field does not exist. Suggestion is then a similar one, or empty.
	IsUnknownField bool   `json:"-"`
	Suggestion     string `json:"-"`
}

// String formats the problem on one line, such as "line 7: source.urll: unknown field".
func (p Problem) String() string {
	var b strings.Builder
	if p.Line > 0 {
		fmt.Fprintf(&b, "line %d: ", p.Line)
	}
	if p.Field != "" {
		b.WriteString(p.Field + ": ")
	}
	b.WriteString(p.Message)
	if p.Fix != "" {
		b.WriteString("; " + p.Fix)
	}
	return escapeNonPrintable(b.String())
}

// escapeNonPrintable escapes control and invisible characters, because keys and names come from untrusted files.
func escapeNonPrintable(text string) string {
	var b strings.Builder
	for _, r := range text {
		if r == '\n' || unicode.IsPrint(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return b.String()
}

// Problems lists all problems in a document, ordered by line.
type Problems []Problem

// Error returns one line per problem.
func (ps Problems) Error() string { return JoinLines(ps, Problem.String) }

// maxListedProblems limits the number of problems in one error message to keep it readable.
const maxListedProblems = 50

// JoinLines formats an error message with one line per problem. It limits the length and number of lines to keep the
// message readable and small enough to log.
func JoinLines[P any](problems []P, format func(P) string) string {
	lines := make([]string, len(problems))
	for i, p := range problems {
		lines[i] = sanitize.TruncateMiddle(format(p), MaxLineBytes)
	}
	if more := len(lines) - maxListedProblems; more > 1 {
		lines = append(lines[:maxListedProblems], fmt.Sprintf("and %d more problems", more))
	}
	return strings.Join(lines, "\n")
}

// MaxLineBytes limits the length of one formatted problem, because a field name can be as long as the file.
const MaxLineBytes = 4000

// HasProblemAt reports whether there is a problem with field, one of its ancestors or one of its descendants.
func (ps Problems) HasProblemAt(field string) bool {
	return slices.ContainsFunc(ps, func(p Problem) bool {
		return p.Field != "" && (strings.HasPrefix(field+".", p.Field+".") || strings.HasPrefix(p.Field+".", field+"."))
	})
}

// Add records a problem with field.
func (ps *Problems) Add(field, format string, args ...any) {
	*ps = append(*ps, Problem{Field: field, Message: fmt.Sprintf(format, args...)})
}

// AddError records err as a problem with field. It does nothing if err is nil.
func (ps *Problems) AddError(field string, err error) {
	if err != nil {
		ps.Add(field, "%v", err)
	}
}

// Err returns ps as an error, or nil if ps is empty. An empty Problems stored in an error would not be nil.
func (ps Problems) Err() error {
	if len(ps) == 0 {
		return nil
	}
	return ps
}

// Sort orders the problems by line.
func (ps Problems) Sort() {
	slices.SortStableFunc(ps, func(a, b Problem) int { return cmp.Compare(a.Line, b.Line) })
}

// StringWithFile is like String, but adds the file name: "base/etcd.yaml line 7: spec.nope: unknown field".
func (p Problem) StringWithFile(file string) string {
	if p.Line > 0 {
		return escapeNonPrintable(file) + " " + p.String()
	}
	return escapeNonPrintable(file) + ": " + p.String()
}

// FileError lists all problems in one file.
type FileError struct {
	File string
	Problems
}

// Error returns one line per problem, each prefixed with the file name.
func (fp FileError) Error() string {
	return JoinLines(fp.Problems, func(p Problem) string { return p.StringWithFile(fp.File) })
}

// Unwrap returns the underlying Problems.
func (fp FileError) Unwrap() error { return fp.Problems }
