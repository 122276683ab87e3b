package guard

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/perch-gitops/perch/nodeselect"
)

// Rule is one row of the table in rules.go. Code that treats some objections differently reads that from their rule, and never
// from a guard's name or a subject.
type Rule struct {
	// Name identifies the rule in overrides, in messages and in JSON. It never changes.
	Name string
	// Alias is a second name that the rule's override may have, and that many rules share. A new rule has none.
	Alias nodeselect.Guard
	// Twin is the name of a rule that can object to the same change with the same subject. Its override lifts this rule too, so
	// that one refusal does not follow the other.
	Twin string
	// Subject is the form of Objection.Of, with a placeholder in braces for each value. Users copy the result into their
	// fleet files, so it never changes, and no value may differ between nodes.
	Subject string
	Scope   Scope
	// Summary describes the rule in the manual.
	Summary string

	// ClearsByItself is true if the same commit starts once the cause on the node or in the cluster is gone.
	ClearsByItself bool
	// PreventsStart is true if the component would exit because its version does not accept one of its flags.
	PreventsStart bool
	// ProtectsStoredFormat is true if the older program could not read the data of the newer one. A change whose revert
	// breaks such a rule is irreversible.
	ProtectsStoredFormat bool
	// NeedsSteps is true if several commits can make the change safely, so that a node may only have missed one of them.
	NeedsSteps bool
	// ProtectsPod is true if the rule objects to the removal of a Pod from a node.
	ProtectsPod bool
	// ProtectsEndpoint is true if an override of the rule also lets the change take the control-plane endpoint away.
	ProtectsEndpoint bool
	// OutlastsUpgrades is true if the subject names an API server without its version. Under the alias, it has the version.
	OutlastsUpgrades bool

	// format and pattern are Subject as a format for package fmt, and as a regular expression.
	format  string
	pattern *regexp.Regexp
}

// Scope says which commits an override allows.
type Scope int

// These are the scopes of overrides.
const (
	// ScopeChange means that the subject names the change, so an override allows no other.
	ScopeChange Scope = iota
	// ScopeCondition means that the subject is the same for many changes. A refusal therefore limits the override to the
	// commit's content. The bare subject, which earlier releases printed, turns the rule off.
	ScopeCondition
	// ScopeCommit means that the override is valid only if it is limited to the commit's content.
	ScopeCommit
	// ScopeNone means that a refusal offers no override.
	ScopeNone
)

// contentSeparator joins a subject and a content ID, as in "2 members for content 3f2a9c1d0b7e". It is a released
// identifier. Do not change it.
const contentSeparator = " for content "

var placeholderPattern = regexp.MustCompile(`\{[^{}]+\}`)

var allRules []*Rule

// define adds a rule to the table.
func define(r Rule) *Rule {
	literals := placeholderPattern.Split(r.Subject, -1)
	r.format = strings.Join(literals, "%v")
	for i, literal := range literals {
		literals[i] = regexp.QuoteMeta(literal)
	}
	r.pattern = regexp.MustCompile(`(?s)^` + strings.Join(literals, ".*") + `$`)
	allRules = append(allRules, &r)
	return &r
}

// Object returns an objection whose subject has the given values in place of the placeholders.
func (r *Rule) Object(reason string, values ...any) Objection {
	return Objection{Rule: r, Of: r.FormatSubject(values...), Reason: reason}
}

// FormatSubject returns the subject with the given values in place of the placeholders.
func (r *Rule) FormatSubject(values ...any) string {
	// A file name may be invalid UTF-8, which a fleet file cannot contain.
	return strings.ToValidUTF8(fmt.Sprintf(r.format, values...), "\uFFFD")
}

// Override returns the override for the subject with the given values, without a limit to one commit.
func (r *Rule) Override(values ...any) nodeselect.Override {
	return nodeselect.Override{Guard: nodeselect.Guard(r.Name), Of: r.FormatSubject(values...)}
}

// OverrideFor is like Override, but allows only the commit with the given content ID.
func (r *Rule) OverrideFor(contentID string, values ...any) nodeselect.Override {
	return limitOverride(r.Override(values...), contentID)
}

// IsLimited reports whether the rule's printed override allows only one commit.
func (r *Rule) IsLimited() bool { return r.Scope == ScopeCondition || r.Scope == ScopeCommit }

func limitOverride(override nodeselect.Override, contentID string) nodeselect.Override {
	override.Of += contentSeparator + contentID
	return override
}

// Code returns the name that follows "guard:" in JSON, metrics and annotations.
func (r *Rule) Code() string { return cmp.Or(string(r.Alias), r.Name) }
