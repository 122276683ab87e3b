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

// Problem is one thing that is wrong with a document. As JSON it is what perch config check prints.
type Problem struct {
	Line    int    `json:"line,omitempty"`  // 1-based; 0 is unknown
	Field   string `json:"field,omitempty"` // such as source.schedule or spec.containers[0].image; empty is the document
	Message string `json:"message"`
}

// String gives the one line that a person reads: "line 7: source.urll: unknown field".
func (p Problem) String() string {
	var b strings.Builder
	if p.Line > 0 {
		fmt.Fprintf(&b, "line %d: ", p.Line)
	}
	if p.Field != "" {
		b.WriteString(p.Field + ": ")
	}
	b.WriteString(p.Message)
	return printable(b.String())
}

// printable escapes what a terminal obeys or what cannot be seen: keys and names are whatever somebody has written into a file.
func printable(text string) string {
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

// Problems is everything that is wrong with a document, in the order of its lines.
type Problems []Problem

// Error gives one line for each problem.
func (ps Problems) Error() string { return LinesOf(ps, Problem.String) }

// maxLines is how many problems an error names: nobody reads more at once.
const maxLines = 50

// LinesOf is the text of an error that has one line for each problem, cut to what a person reads and a log takes.
func LinesOf[P any](problems []P, line func(P) string) string {
	lines := make([]string, len(problems))
	for i, p := range problems {
		lines[i] = sanitize.Middle(line(p), MaxLine)
	}
	if more := len(lines) - maxLines; more > 1 {
		lines = append(lines[:maxLines], fmt.Sprintf("and %d more like these", more))
	}
	return strings.Join(lines, "\n")
}

// MaxLine is how many bytes of one problem are shown: a field's name may be as long as a file.
const MaxLine = 4000

// About reports whether one of the problems is that of a field, or of one above or below it.
func (ps Problems) About(field string) bool {
	return slices.ContainsFunc(ps, func(p Problem) bool {
		return p.Field != "" && (strings.HasPrefix(field+".", p.Field+".") || strings.HasPrefix(p.Field+".", field+"."))
	})
}

// Add adds what is wrong with a field.
func (ps *Problems) Add(field, format string, args ...any) {
	*ps = append(*ps, Problem{Field: field, Message: fmt.Sprintf(format, args...)})
}

// Note adds an error about a field, unless it is nil.
func (ps *Problems) Note(field string, err error) {
	if err != nil {
		ps.Add(field, "%v", err)
	}
}

// Err returns nil where there is no problem. A Problems of length zero put into
// an error would not be nil.
func (ps Problems) Err() error {
	if len(ps) == 0 {
		return nil
	}
	return ps
}

// Sort puts the problems into the order of their lines.
func (ps Problems) Sort() {
	slices.SortStableFunc(ps, func(a, b Problem) int { return cmp.Compare(a.Line, b.Line) })
}

// In says the same with the file's name in front: "base/etcd.yaml line 7: spec.nope: unknown field".
func (p Problem) In(file string) string {
	if p.Line > 0 {
		return printable(file) + " " + p.String()
	}
	return printable(file) + ": " + p.String()
}

// FileProblems is everything that is wrong with one file.
type FileProblems struct {
	File string
	Problems
}

// Error gives one line for each problem, each with the file's name.
func (fp FileProblems) Error() string {
	return LinesOf(fp.Problems, func(p Problem) string { return p.In(fp.File) })
}

// Unwrap gives the Problems alone.
func (fp FileProblems) Unwrap() error { return fp.Problems }
