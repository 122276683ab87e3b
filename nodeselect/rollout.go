package nodeselect

import (
	"fmt"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"
)

// Rollout defines the order in which the nodes of a fleet change and how many change at once.
type Rollout struct {
	// Groups are rolled out in the listed order. A node belongs to the first group that matches it. Unmatched nodes
	// belong to DefaultGroup, which is rolled out last.
	Groups []Group `json:"groups"`
}

// Group is a set of nodes that form one stage of a rollout.
type Group struct {
	Name string `json:"name"`
	Nodes
	// MaxUnavailable is the number of nodes in the group that may be changing or unavailable at once. It is an absolute
	// number or a percentage, which is rounded down to no less than 1. It defaults to 1.
	MaxUnavailable *intstr.IntOrString `json:"maxUnavailable,omitempty"`
	// Soak is how long all nodes in the group must run a commit before the next group starts to apply it.
	Soak metav1.Duration `json:"soak,omitempty"`
	// Pause prevents this group and all later groups from starting new changes.
	Pause bool `json:"pause,omitempty"`
}

// DefaultGroup is the name of the group for nodes that match no other group. Its nodes change one at a time.
const DefaultGroup = "default"

// maxGroups limits the cost of reading the cluster state, and maxGroupNameLength limits the length of Lease names.
const (
	maxGroups          = 100
	maxGroupNameLength = 40
)

// Place is a node's position in the rollout order.
type Place struct {
	Group Group
	// Index is the 0-based position of Group among all groups.
	Index int
	// Before lists the preceding groups in order.
	Before []Group
}

// Place returns a node's position in the rollout order.
func (f Fleet) Place(n Node) (Place, error) {
	var groups []Group
	if f.Rollout != nil {
		groups = f.Rollout.Groups
	}
	for i, g := range groups {
		ok, err := g.Matches(n)
		if err != nil {
			return Place{}, fmt.Errorf("fleet file %s: rollout.groups[%d]: %w", File, i, err)
		}
		if ok {
			return Place{Group: g, Index: i, Before: groups[:i:i]}, nil
		}
	}
	return Place{Group: Group{Name: DefaultGroup}, Index: len(groups), Before: groups}, nil
}

// Most returns how many nodes may be changing or unavailable at once in a group of the given size.
func (g Group) Most(nodes int) int {
	if g.MaxUnavailable == nil {
		return 1
	}
	limit, err := intstr.GetScaledValueFromIntOrPercent(g.MaxUnavailable, nodes, false)
	if err != nil {
		return 1 // Validation rules this out.
	}
	return max(1, limit)
}

// Unavailable returns MaxUnavailable as written in the fleet file, or "1" if it is unset.
func (g Group) Unavailable() string {
	if g.MaxUnavailable == nil {
		return "1"
	}
	return g.MaxUnavailable.String()
}

func (v *validator) validateRollout(r *Rollout) {
	if r == nil {
		return
	}
	if len(r.Groups) > maxGroups {
		v.add("rollout.groups", "must have at most %d items, got %d", maxGroups, len(r.Groups))
		return
	}
	firstIndex := map[string]int{}
	for i, g := range r.Groups {
		field := fmt.Sprintf("rollout.groups[%d]", i)
		v.validateGroupName(field+".name", g.Name)
		if previous, isDuplicate := firstIndex[g.Name]; isDuplicate && g.Name != "" {
			v.add(field+".name", "%q is already used by rollout.groups[%d]", g.Name, previous)
		} else {
			firstIndex[g.Name] = i
		}
		v.validateNodes(field, g.Nodes)
		v.validateMaxUnavailable(field+".maxUnavailable", g.MaxUnavailable)
		if g.Soak.Duration < 0 {
			v.add(field+".soak", "must not be negative, got %s", g.Soak.Duration)
		}
	}
}

func (v *validator) validateGroupName(field, name string) {
	switch {
	case name == "":
		v.add(field, "is required")
	case name == DefaultGroup:
		v.add(field, "%q is reserved for nodes that match no other group; choose another name", name)
	case len(name) > maxGroupNameLength:
		v.add(field, "must be at most %d characters, got %d", maxGroupNameLength, len(name))
	default:
		for _, message := range validation.IsDNS1123Label(name) {
			v.add(field, "%q: %s", name, message)
		}
	}
}

func (v *validator) validateMaxUnavailable(field string, value *intstr.IntOrString) {
	switch {
	case value == nil:
	case value.Type == intstr.Int && value.IntVal < 1:
		v.add(field, "must be at least 1, got %d; use pause: true to stop changes in this group", value.IntVal)
	case value.Type == intstr.String:
		digits, hasPercentSign := strings.CutSuffix(value.StrVal, "%")
		n, err := strconv.Atoi(digits)
		isPercentage := hasPercentSign && err == nil && digits == strconv.Itoa(n)
		if !isPercentage || n < 1 || n > 100 {
			v.add(field, "must be an integer or a percentage from 1%% to 100%%, got %q", value.StrVal)
		}
	}
}
