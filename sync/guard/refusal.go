package guard

import (
	"fmt"
	"strings"
)

// Error is a change that is refused. Nothing was written.
type Error struct {
	Objections []Objection // at least one
}

// Refusal makes one error of all objections; nil where there are none.
func Refusal(objections []Objection) error {
	if len(objections) == 0 {
		return nil
	}
	return &Error{Objections: objections}
}

// Error begins with the shortest ways out, since logs and screens may cut the rest. Then it gives a line for each objection, and the lines for the
// fleet file, ready to be copied.
func (e *Error) Error() string {
	var b strings.Builder
	b.WriteString("this change is refused, nothing was changed; push a revert, or, if it is meant, the overrides below:\n")
	for _, o := range e.Objections {
		fmt.Fprintf(&b, "- %s: %s: %s\n", o.Guard, o.Of, o.Reason)
	}
	b.WriteString("to make it all the same, add to perch.yaml (under overrides, if it has some):\noverrides:")
	for _, o := range e.Objections {
		// What Go quotes, YAML reads: in double quotes they have the same escapes.
		fmt.Fprintf(&b, "\n- guard: %s\n  of: %q", o.Guard, o.Of)
	}
	return b.String()
}
