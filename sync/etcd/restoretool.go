package etcd

import (
	"fmt"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// FindRestoreTool returns the program in a member's image that has the command "snapshot restore".
//
// The images of 3.5 have etcdctl, which lost that command in 3.6. Those that Kubernetes has built, up to 3.6.4, lack
// etcdutl (kubernetes/kubernetes#134251, etcd-io/etcd#13764).
func FindRestoreTool(member controlplane.Component) (string, error) {
	switch v := member.Version(); {
	case v == nil, v.AtLeast(version.MustParseGeneric("3.6.5")):
		return "etcdutl", nil
	case v.LessThan(version.MajorMinor(3, 6)):
		return "etcdctl", nil
	default:
		return "", fmt.Errorf("the image of etcd %s has no program that restores a snapshot", v)
	}
}

// RestoreToolFix tells an operator how to provide a program that restores snapshots.
const RestoreToolFix = "copy etcdutl from the same release of etcd to this node, and set etcd.etcdutl in the agent configuration to its path"
