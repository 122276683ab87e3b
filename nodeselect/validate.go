package nodeselect

import (
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// problems returns what is wrong with the values, other than at fields that are known to be
// wrong already.
func (f Fleet) problems(doc strictyaml.Document, known strictyaml.Problems) strictyaml.Problems {
	v := validator{at: map[string]bool{}}
	for _, p := range known {
		v.at[p.Field] = true
	}
	if v.at[""] { // after a problem that is about no field, nothing of the document is known
		return nil
	}
	v.fleet(f)
	for i, p := range v.found {
		v.found[i].Line = doc.Near(p.Field)
	}
	return v.found
}

type validator struct {
	found strictyaml.Problems
	at    map[string]bool
}

func (v *validator) add(field, format string, args ...any) {
	if !v.at[field] {
		v.found.Add(field, format, args...)
	}
}

func (v *validator) fleet(f Fleet) {
	if f.APIVersion != APIVersion {
		v.add("apiVersion", "must be %s, is %q", APIVersion, f.APIVersion)
	}
	if f.Kind != Kind {
		v.add("kind", "must be %s, is %q", Kind, f.Kind)
	}
	first := map[string]int{}
	for i, o := range f.Overlays {
		field := fmt.Sprintf("overlays[%d]", i)
		if msg := badPath(o.Path); msg != "" {
			v.add(field+".path", "%s", msg)
		}
		v.nodes(field, o.Nodes)
		if at, twice := first[o.Path]; twice && o.Path != "" {
			v.add(field+".path", "%q stands in overlays[%d] already: give that one a selector that matches all its nodes", o.Path, at)
			continue
		}
		first[o.Path] = i
	}
	v.overrides(f.Overrides)
	v.windows(f.Maintenance)
	v.rollout(f.Rollout)
}

func badPath(p string) string {
	switch {
	case p == "":
		return "is missing"
	case path.IsAbs(p):
		return fmt.Sprintf("%q is absolute: must be relative to the root of the repository", p)
	case strings.HasPrefix(path.Clean(p)+"/", "../"):
		return fmt.Sprintf("%q leaves the repository", p)
	case strings.Contains(p, "\\"):
		return fmt.Sprintf("%q must be written with slashes", p)
	case path.Clean(p) != p || !fs.ValidPath(p):
		return fmt.Sprintf("%q must be written %q", p, path.Clean(p))
	}
	return ""
}
