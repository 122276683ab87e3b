package guard

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
)

// The flags by which an API server accepts existing tokens and reads existing data. The first three may be repeated
// (k8s.io/kubernetes/pkg/kubeapiserver/options/authentication.go, k8s.io/apiserver/pkg/server/options/etcd.go).
const (
	issuerFlag     = "service-account-issuer"
	keyFileFlag    = "service-account-key-file"
	audiencesFlag  = "api-audiences"
	signingKeyFlag = "service-account-signing-key-file"
	encryptionFlag = "encryption-provider-config"
	etcdPrefixFlag = "etcd-prefix"
)

// defaultEtcdPrefix is DefaultEtcdPathPrefix of k8s.io/kubernetes/pkg/kubeapiserver/options.
const defaultEtcdPrefix = "/registry"

// apiServerFlags objects to an API server that would reject the tokens that its predecessor accepted, or could not read its data. Such an API server
// is healthy, so no rollback would follow (kubernetes/kubernetes#107031).
func apiServerFlags(c Change) []Objection {
	var objections []Objection
	for _, step := range transitions(parts(c.established(), apiServer), parts(c.After, apiServer)) {
		if step.in == nil || step.in.settings.Hidden != "" {
			continue
		}
		for _, old := range step.out {
			change := flagChange{old: old, next: *step.in, isRepair: c.Undoes}
			objections = slices.Concat(objections, change.issuers(), change.audiences(), change.keys(), change.encryption(), change.etcdPrefix())
		}
	}
	return objections
}

// flagChange is an API server before and after a change.
type flagChange struct {
	old, next part
	isRepair  bool // The old flags are a manual edit, and the next ones are confirmed.
}

func (f flagChange) issuers() []Objection {
	old, next := f.old.settings.Values(issuerFlag), f.next.settings.Values(issuerFlag)
	dropped := droppedValues(old, next)
	// The first issuer is the one that new tokens get.
	isInUse := len(dropped) > 0 && dropped[0] == old[0]
	if f.isRepair && !(isInUse && len(droppedValues(next, old)) == 0) {
		return nil
	}
	return f.objectToEach(issuerFlag, dropped, "the API server would reject all service account tokens of this issuer, including those of running Pods; "+
		"repeat the flag with the new issuer first, and drop the old one after its tokens have been replaced")
}

// audiences covers --api-audiences, which defaults to the issuers. An audience that is lost together with its issuer is not reported twice.
func (f flagChange) audiences() []Objection {
	if f.isRepair || f.old.settings.Hidden != "" {
		return nil
	}
	lostIssuers := droppedValues(f.old.settings.Values(issuerFlag), f.next.settings.Values(issuerFlag))
	dropped := slices.DeleteFunc(droppedValues(audiencesOf(f.old), audiencesOf(f.next)), func(audience string) bool {
		return slices.Contains(lostIssuers, audience)
	})
	return f.objectToEach(audiencesFlag, dropped, "the API server would reject all service account tokens for this audience, including those of running Pods; "+
		"list it in --api-audiences until its tokens have been replaced")
}

func audiencesOf(server part) []string {
	if audiences := splitValues(server.settings.Values(audiencesFlag)); len(audiences) > 0 {
		return audiences
	}
	return server.settings.Values(issuerFlag)
}

func (f flagChange) keys() []Objection {
	isInUse := f.old.settings.Get(signingKeyFlag) != f.next.settings.Get(signingKeyFlag)
	if f.isRepair && !(isInUse && len(droppedKeyFiles(f.next, f.old)) == 0) {
		return nil
	}
	return f.objectToEach(keyFileFlag, droppedKeyFiles(f.old, f.next), "the API server would reject all service account tokens that were signed with a key "+
		"of this file, including those of running Pods; repeat the flag for the new key, and drop the old one after its tokens have been replaced")
}

// droppedKeyFiles returns the verification key files that are no longer named. A file of the host that is only mounted elsewhere is not dropped.
func droppedKeyFiles(old, next part) []string {
	nextFiles := next.settings.Values(keyFileFlag)
	return slices.DeleteFunc(droppedValues(old.settings.Values(keyFileFlag), nextFiles), func(file string) bool {
		return slices.ContainsFunc(nextFiles, func(nextFile string) bool {
			return path.Clean(file) == path.Clean(nextFile) || old.hostFile(file) != "" && old.hostFile(file) == next.hostFile(nextFile)
		})
	})
}

// encryption also applies to a drift repair: unlike tokens, encrypted data are never replaced by themselves.
func (f flagChange) encryption() []Objection {
	if f.old.settings.Get(encryptionFlag) == "" || f.next.settings.Get(encryptionFlag) != "" {
		return nil
	}
	advice := "first put the identity provider at the top of the configuration and rewrite all encrypted resources " +
		"(https://kubernetes.io/docs/tasks/administer-cluster/decrypt-data/)"
	// The Of text is a released identifier. Do not change it.
	return []Objection{f.objection("--"+encryptionFlag, "the API server could no longer read the Secrets and other resources that are encrypted in etcd; "+advice)}
}

func (f flagChange) etcdPrefix() []Objection {
	if f.isRepair || f.old.settings.Hidden != "" {
		return nil
	}
	return f.objectToEach(etcdPrefixFlag, droppedValues([]string{etcdPrefixOf(f.old)}, []string{etcdPrefixOf(f.next)}),
		"the API server would no longer see the objects that are stored under this prefix, and would serve an empty cluster; keep the prefix")
}

func etcdPrefixOf(server part) string {
	return path.Join("/", cmp.Or(server.settings.Get(etcdPrefixFlag), defaultEtcdPrefix))
}

func (f flagChange) objectToEach(flag string, values []string, reason string) []Objection {
	var objections []Objection
	for _, value := range values {
		// The Of text is a released identifier. Do not change it.
		objections = addOnce(objections, f.objection(fmt.Sprintf("--%s=%s", flag, value), reason))
	}
	return objections
}

// objection names the next release, which comes from Git and so is the same on all nodes. It makes the override expire with the next upgrade.
func (f flagChange) objection(flag, reason string) Objection {
	if f.isRepair {
		reason += "; the flag was set by hand on this node, and `perch init --into CLONE` takes it into the repository"
	}
	// The Of text is a released identifier. Do not change it.
	return Objection{Guard: nodeselect.VersionSkew, Of: f.next.nameAndRelease() + " without " + flag, Reason: reason}
}

// droppedValues returns the old values that are certainly not among the next ones. A variable that is only known on the node may have any value.
func droppedValues(old, next []string) []string {
	added := slices.DeleteFunc(slices.Clone(next), func(value string) bool { return slices.Contains(old, value) })
	if slices.ContainsFunc(added, func(value string) bool { return !controlplane.IsKnown(value) }) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(old), func(value string) bool {
		mayBeSpelledOut := !controlplane.IsKnown(value) && len(added) > 0
		return value == "" || slices.Contains(next, value) || mayBeSpelledOut
	})
}

// splitValues splits the values of a repeated flag that takes comma-separated lists.
func splitValues(values []string) []string {
	return strings.FieldsFunc(strings.Join(values, ","), func(r rune) bool { return r == ',' })
}
