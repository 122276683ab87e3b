package nodeselect

import (
	"fmt"
	"slices"
	"strings"
)

// Guard is a check that a node makes before it writes anything; see sync/guard.
type Guard string

// The guards, as an error names them.
const (
	EtcdVersion         Guard = "EtcdVersion"         // etcd goes to a version that does not read its data
	VersionSkew         Guard = "VersionSkew"         // versions that do not fit together: Kubernetes' skew policy, etcd's minimum patch, an API server that rejects existing tokens or data
	KubeletNotReady     Guard = "KubeletNotReady"     // the kubelet would not do what the change needs
	ForeignFile         Guard = "ForeignFile"         // a file that is not perch's is in the way
	LastControlPlanePod Guard = "LastControlPlanePod" // the node would stop being a control plane, or lose the etcd that its API server uses
	EtcdQuorum          Guard = "EtcdQuorum"          // etcd would lose its quorum without this node's member
)

var guards = []string{string(EtcdVersion), string(VersionSkew), string(KubeletNotReady), string(ForeignFile), string(LastControlPlanePod), string(EtcdQuorum)}

// Override allows a change that a guard refuses. It names exactly what the guard refused, so that an old one in the
// file does not cover the next change.
type Override struct {
	Guard Guard `json:"guard"`
	// Of is copied from the error, letter by letter. It is the same on all nodes.
	Of string `json:"of"`
}

// Validate checks an override that does not come from a fleet file.
func (o Override) Validate() error {
	v := validator{at: map[string]bool{}}
	v.overrides([]Override{o})
	return v.found.Err()
}

func (v *validator) overrides(overrides []Override) {
	first, known := map[Override]int{}, strings.Join(guards, ", ")
	for i, o := range overrides {
		field := fmt.Sprintf("overrides[%d]", i)
		if o.Guard == "" {
			v.add(field+".guard", "is missing; there are %s", known)
		} else if !slices.Contains(guards, string(o.Guard)) {
			v.add(field+".guard", "%q is no guard; there are %s", o.Guard, known)
		}
		if o.Of == "" {
			v.add(field+".of", "is missing; copy it from the refusal")
			continue
		}
		if at, twice := first[o]; twice {
			v.add(field, "stands in overrides[%d] already", at)
			continue
		}
		first[o] = i
	}
}
