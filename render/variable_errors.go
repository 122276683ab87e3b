package render

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/nodeselect"
)

// This file reports problems with node variables. Substitution runs on kustomize's output, which has no line numbers, so
// each reference is searched for in the files of the overlay.

// disabledSubstitutionMessage explains why a reference stays in the output.
const disabledSubstitutionMessage = "is not substituted, because the fleet file (" + nodeselect.File + ") has no nodes field: add one to enable node variables"

func (w *walker) newSubstitution() *substitution {
	return &substitution{vars: w.vars, remainingBytes: w.src.limits.maxRenderedBytes - w.substitutedBytes}
}

// finishSubstitution records the problems and warnings of a substitution, and reports whether it succeeded. pod is empty
// for a ConfigMap. locateField returns the likely source location of a field of the object.
func (w *walker) finishSubstitution(s *substitution, pod string, locateField func(field string) location) bool {
	w.substitutedBytes = w.src.limits.maxRenderedBytes - s.remainingBytes
	if s.vars == nil && len(s.firstReferences) > 0 {
		ref := s.firstReferences[0]
		w.addWarningAt(w.locateReference(ref, locateField(ref.source)), "%s %s", ref, disabledSubstitutionMessage)
	}
	w.warnAboutNearMisses(s, locateField)
	for _, ref := range s.invalidReferences {
		if len(w.problems) >= maxInvalidReferences {
			break
		}
		at := w.locateReference(ref, locateField(ref.source))
		w.problems = append(w.problems, Problem{Overlay: w.overlay, File: at.file, Line: at.line, Pod: pod, Field: ref.source,
			Message: s.describeInvalid(ref), UndefinedVariable: ref.key})
	}
	if s.remainingBytes < 0 {
		w.addProblem("", 0, "", "node variables expand to more than %d bytes", w.src.limits.maxRenderedBytes)
	}
	return len(s.invalidReferences) == 0 && s.remainingBytes >= 0
}

func (s *substitution) describeInvalid(ref variableReference) string {
	if ref.key == "" {
		return fmt.Sprintf("invalid reference at %q: write ${node.KEY}, with only letters, digits, '_' and '-' in KEY, or write $${ for a literal ${", ref)
	}
	const maxListed = 10
	keys := slices.Sorted(maps.Keys(s.vars))
	keys = lists.Abbreviate(keys, maxListed, "%d more")
	return fmt.Sprintf("%s is undefined (defined: %s): add %s to the node's vars in the fleet file (%s) or in its agent configuration",
		ref, strings.Join(keys, ", "), ref.key, nodeselect.File)
}

// findReference returns the first reference in the source of a rendered field.
func (s *substitution) findReference(field string) (variableReference, bool) {
	segments := splitField(field)
	for _, ref := range s.firstReferences {
		if field != "" && slices.Equal(splitField(ref.rendered), segments) {
			return ref, true
		}
	}
	return variableReference{}, false
}

// explainInvalidValue returns the text to append to the message about an invalid value that contains a reference.
func (s *substitution) explainInvalidValue(ref variableReference, message string) string {
	switch {
	case s.vars == nil:
		return fmt.Sprintf("; %s %s", ref, disabledSubstitutionMessage)
	case strings.Contains(message, ", got a string"), strings.HasSuffix(ref.source, ".port"):
		return fmt.Sprintf("; %s is always a string, so use a patch to set a number or a boolean", ref)
	}
	return fmt.Sprintf("; the value comes from %q", ref.sourceLine())
}

// sourceLine returns the line of the string value that contains the reference, without surrounding whitespace.
func (r variableReference) sourceLine() string {
	start := strings.LastIndexByte(r.text[:r.start], '\n') + 1
	line, _, _ := strings.Cut(r.text[start:], "\n")
	return strings.TrimSpace(line)
}

// locateReference returns the line of the repository on which a reference is written. The search starts at likely, which
// can be off: patches shift list items, a value can span many lines, and replacements copy values from other files.
func (w *walker) locateReference(ref variableReference, likely location) location {
	files := slices.Collect(maps.Keys(w.savedKustomizations))
	for visit := range w.copiedFiles {
		files = append(files, visit.file)
	}
	slices.Sort(files)
	// The whole line is not found if it is folded or contains YAML escapes.
	for _, text := range []string{ref.sourceLine(), ref.String()} {
		if line := findLine(w.src.files[likely.file], text, likely.line); line > 0 {
			return location{likely.file, line, ref.source}
		}
		for _, file := range files {
			if line := findLine(w.src.files[file], text, 0); line > 0 {
				return location{file, line, ref.source}
			}
		}
	}
	return likely
}

// findLine returns the number of the first line from start on that contains text, or else of the last such line before
// start. It returns 0 if there is none. Comment lines are skipped unless text is itself a comment.
func findLine(content []byte, text string, start int) (found int) {
	if !bytes.Contains(content, []byte(text)) {
		return 0
	}
	number := 0
	for line := range bytes.Lines(content) {
		number++
		before, _, contains := bytes.Cut(line, []byte(text))
		isComment := bytes.HasPrefix(bytes.TrimSpace(before), []byte("#"))
		isEscaped := text[0] == '$' && bytes.HasSuffix(before, []byte("$"))
		if !contains || isComment || isEscaped {
			continue
		}
		if found = number; found >= start {
			break
		}
	}
	return found
}
