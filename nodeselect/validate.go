package nodeselect

import (
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// validate returns the problems with the decoded values. It skips fields that already have a problem in known.
func (f Fleet) validate(doc strictyaml.Document, known strictyaml.Problems) strictyaml.Problems {
	v := validator{invalidFields: map[string]bool{}}
	for _, p := range known {
		v.invalidFields[p.Field] = true
	}
	// A document-level problem means that nothing was decoded.
	if v.invalidFields[""] {
		return nil
	}
	v.validateFleet(f)
	for i, p := range v.problems {
		v.problems[i].Line = doc.NearestLine(p.Field)
	}
	return v.problems
}

// validator collects the problems in a fleet file, except for fields that failed to decode.
type validator struct {
	problems      strictyaml.Problems
	invalidFields map[string]bool
}

func (v *validator) add(field, format string, args ...any) {
	if !v.invalidFields[field] {
		v.problems.Add(field, format, args...)
	}
}

func (v *validator) validateFleet(f Fleet) {
	if f.APIVersion != APIVersion {
		v.add("apiVersion", "must be %s, got %q", APIVersion, f.APIVersion)
	}
	if f.Kind != Kind {
		v.add("kind", "must be %s, got %q", Kind, f.Kind)
	}
	firstIndex := map[string]int{}
	for i, o := range f.Overlays {
		field := fmt.Sprintf("overlays[%d]", i)
		if msg := describeInvalidPath(o.Path); msg != "" {
			v.add(field+".path", "%s", msg)
		}
		v.validateNodes(field, o.Nodes)
		if previous, isDuplicate := firstIndex[o.Path]; isDuplicate && o.Path != "" {
			v.add(field+".path", "%q is already listed in overlays[%d]: use a single entry with a selector that matches all of its nodes", o.Path, previous)
			continue
		}
		firstIndex[o.Path] = i
	}
	v.validateNodeEntries(f.Nodes)
	v.validateOverrides(f.Overrides)
	v.validateWindows(f.Maintenance)
	v.validateRollout(f.Rollout)
}

func describeInvalidPath(p string) string {
	switch {
	case p == "":
		return "is required"
	case path.IsAbs(p):
		return fmt.Sprintf("%q must be relative to the directory of the fleet file", p)
	case strings.HasPrefix(path.Clean(p)+"/", "../"):
		return fmt.Sprintf("%q is outside the directory of the fleet file: only a kustomization can refer to other directories", p)
	case strings.Contains(p, "\\"):
		return fmt.Sprintf("%q must use forward slashes", p)
	case path.Clean(p) != p || !fs.ValidPath(p):
		return fmt.Sprintf("%q must be written as %q", p, path.Clean(p))
	}
	return ""
}
