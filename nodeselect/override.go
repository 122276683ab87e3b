package nodeselect

import (
	"fmt"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// Guard is the name in an override: that of a rule of package sync/guard, or an alias. Parse accepts any name, because an
// unknown one lifts nothing, and must not make a commit invalid.
type Guard string

// These are the aliases. Each stands for several rules, and stays valid because commits and stored state contain it.
const (
	EtcdVersion         Guard = "EtcdVersion"
	VersionSkew         Guard = "VersionSkew"
	KubeletNotReady     Guard = "KubeletNotReady"
	ForeignFile         Guard = "ForeignFile"
	LastControlPlanePod Guard = "LastControlPlanePod"
	EtcdQuorum          Guard = "EtcdQuorum"
)

// maxReasonBytes limits the reason of an override wherever it is stored or shown.
const maxReasonBytes = 300

// Override allows a change that a guard blocks. It identifies the exact change, so that a stale override does not apply
// to a later one. To find out whether a list has an override, use guard.HasOverride rather than ==.
type Override struct {
	Guard Guard `json:"guard"`
	// Of identifies the blocked change and must be copied verbatim from the error message. It is the same on all nodes.
	Of string `json:"of"`
	// Reason tells reviewers why the change is deliberate. It has no effect.
	Reason string `json:"reason,omitempty"`
}

// String formats the override as a YAML flow mapping, without its reason. Go's quoted strings are valid YAML, because
// double-quoted YAML strings support the same escapes.
func (o Override) String() string {
	return fmt.Sprintf("{guard: %s, of: %q}", sanitize.Text(string(o.Guard), maxReasonBytes), o.Of)
}

// FormatReason returns the reason as one short line of visible characters.
func (o Override) FormatReason() string {
	return sanitize.Text(sanitize.OneLine(o.Reason), maxReasonBytes)
}

func (v *validator) validateOverrides(overrides []Override) {
	firstIndex := map[Override]int{}
	for i, o := range overrides {
		field := fmt.Sprintf("overrides[%d]", i)
		if o.Guard == "" {
			v.add(field+".guard", "is required; copy it from the guard's error message")
		}
		if o.Of == "" {
			v.add(field+".of", "is required; copy it from the guard's error message")
			continue
		}
		o.Reason = ""
		if previous, isDuplicate := firstIndex[o]; isDuplicate {
			v.add(field, "duplicates overrides[%d]", previous)
			continue
		}
		firstIndex[o] = i
	}
}
