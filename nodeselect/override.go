package nodeselect

import (
	"fmt"
	"slices"
	"strings"
)

// Guard is the name that an override uses for a safety check. Each name covers several rules of package sync/guard, because
// released agents reject any other.
type Guard string

// These are the guard names that appear in overrides.
const (
	// EtcdVersion blocks a change to an etcd version that cannot read the existing data.
	EtcdVersion Guard = "EtcdVersion"
	// VersionSkew blocks incompatible versions: a violation of the Kubernetes skew policy or of etcd's minimum patch
	// version, or an API server that would reject existing tokens or data.
	VersionSkew Guard = "VersionSkew"
	// KubeletNotReady blocks a change that the kubelet would not carry out.
	KubeletNotReady Guard = "KubeletNotReady"
	// ForeignFile blocks a change that conflicts with an unmanaged file.
	ForeignFile Guard = "ForeignFile"
	// LastControlPlanePod blocks a change that removes the node's control plane or the etcd that its API server uses.
	LastControlPlanePod Guard = "LastControlPlanePod"
	// EtcdQuorum blocks a change if etcd would lose quorum without this node's member, or if that member would start a new
	// cluster or lose its data.
	EtcdQuorum Guard = "EtcdQuorum"
)

var guardNames = []string{string(EtcdVersion), string(VersionSkew), string(KubeletNotReady), string(ForeignFile), string(LastControlPlanePod), string(EtcdQuorum)}

// Override allows a change that a guard blocks. It identifies the exact change, so that a stale override does not apply
// to a later one.
type Override struct {
	Guard Guard `json:"guard"`
	// Of identifies the blocked change and must be copied verbatim from the error message. It is the same on all nodes.
	Of string `json:"of"`
}

// Validate checks an override that does not come from a fleet file.
func (o Override) Validate() error {
	v := validator{invalidFields: map[string]bool{}}
	v.validateOverrides([]Override{o})
	return v.problems.Err()
}

func (v *validator) validateOverrides(overrides []Override) {
	firstIndex := map[Override]int{}
	known := strings.Join(guardNames, ", ")
	for i, o := range overrides {
		field := fmt.Sprintf("overrides[%d]", i)
		if o.Guard == "" {
			v.add(field+".guard", "is required; supported values: %s", known)
		} else if !slices.Contains(guardNames, string(o.Guard)) {
			v.add(field+".guard", "unknown guard %q; supported values: %s; copy the override that the refusal prints, "+
				"not the name of its rule", o.Guard, known)
		}
		if o.Of == "" {
			v.add(field+".of", "is required; copy it from the guard's error message")
			continue
		}
		if previous, isDuplicate := firstIndex[o]; isDuplicate {
			v.add(field, "duplicates overrides[%d]", previous)
			continue
		}
		firstIndex[o] = i
	}
}
