package join

import (
	"fmt"
	"io/fs"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
)

// This file decides with which member list etcd joins. The patch replaces the flags that kubeadm sets for that purpose, and etcd
// exits unless the list has exactly the present members and itself.

const (
	membersFlag = "initial-cluster"
	stateFlag   = "initial-cluster-state"
)

// ValidateMembers checks the form of the values of --members.
func ValidateMembers(members []string) error {
	for _, member := range members {
		name, address, _ := strings.Cut(member, "=")
		if u, err := url.Parse(address); name == "" || err != nil || u.Port() == "" {
			return fmt.Errorf("--members has %q, but needs the name and peer URL of each member, as in cp-1=https://192.0.2.11:2380", member)
		}
	}
	return nil
}

// SetMembers makes the etcd of a Pod join the given members. If the Pod had other flags, it returns a warning about the restart
// that brings those back.
func SetMembers(pod *corev1.Pod, others []string) (warnings []string, err error) {
	member, _ := controlplane.Find(pod, controlplane.Etcd)
	if hasMember(others, member.Get("name")) {
		return nil, fmt.Errorf("--members must list only the other members; if %[1]s is still one, run `perch etcd remove-member %[1]s` on another node", member.Get("name"))
	}
	all := slices.Concat(others, member.InitialClusterEntries())
	slices.Sort(all)
	if member.Get(stateFlag) == "existing" && slices.Equal(all, slices.Sorted(slices.Values(member.List(membersFlag)))) {
		return nil, nil
	}
	i := slices.IndexFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == member.Container.Name })
	if _, isDirect := member.Invocation(); !isDirect || i < 0 || member.Get("config-file") != "" || len(all) == len(others) {
		return nil, fmt.Errorf("--members needs an etcd that takes its settings from flags; in the repository, set its --%s to %s", membersFlag, strings.Join(all, ","))
	}
	container := &pod.Spec.Containers[i]
	words := &container.Command
	if len(container.Args) > 0 {
		words = &container.Args
	}
	for _, flag := range slices.Backward(controlplane.ParseFlags(*words)) {
		if flag.Name == membersFlag || flag.Name == stateFlag {
			*words = slices.Delete(*words, flag.Start, flag.End)
		}
	}
	*words = append(*words, "--"+membersFlag+"="+strings.Join(all, ","), "--"+stateFlag+"=existing")
	warning := "etcd joins with another member list than the one in Git, so perch restarts this node's etcd once afterward"
	if len(others) == 1 {
		warning += "; that restart, and every commit for this node, waits for a third member"
	}
	return []string{warning}, nil
}

func hasMember(members []string, name string) bool {
	return slices.ContainsFunc(members, func(entry string) bool { return strings.HasPrefix(entry, name+"=") })
}

// CheckMembers refuses an etcd that would not join the existing cluster, as that of a cluster's first node. It warns about the
// control-plane nodes that the list lacks, because an outdated list looks like the correct one of a cluster that is growing.
func CheckMembers(pod *corev1.Pod, node string, tree fs.FS) (warnings []string, err error) {
	const advice = "pass --members, as `perch etcd remove-member` prints it"
	member, _ := controlplane.Find(pod, controlplane.Etcd)
	if member.Get(stateFlag) != "existing" {
		return nil, fmt.Errorf("the etcd of node %s would bootstrap a new cluster; %s, or in the repository, set --initial-cluster-state=existing for this node, "+
			"and list all members in its --initial-cluster", node, advice)
	}
	members := member.List(membersFlag)
	hasOthers := slices.ContainsFunc(members, func(entry string) bool { return !strings.HasPrefix(entry, member.Get("name")+"=") })
	if !hasOthers || !hasMember(members, member.Get("name")) {
		return nil, fmt.Errorf("the etcd of node %s has --initial-cluster=%s; %s, or in the repository, list all current members and the new member %q",
			node, member.Get(membersFlag), advice, member.Get("name"))
	}
	data, err := fs.ReadFile(tree, nodeselect.File)
	if err != nil {
		return nil, err
	}
	fleet, err := nodeselect.Parse(data)
	for _, other := range fleet.Nodes {
		if _, hasRole := other.Labels[RoleLabel]; hasRole && other.Name != node && !hasMember(members, other.Name) {
			warnings = append(warnings, fmt.Sprintf("etcd's member list lacks %s, which is right only if that node joins later; otherwise, %s", other.Name, advice))
		}
	}
	return warnings, err
}
