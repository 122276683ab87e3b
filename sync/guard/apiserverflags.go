package guard

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// These flags determine whether an API server accepts existing tokens and can read existing data. The first three may
// be repeated (k8s.io/kubernetes/pkg/kubeapiserver/options/authentication.go,
// k8s.io/apiserver/pkg/server/options/etcd.go).
const (
	issuerFlag     = "service-account-issuer"
	keyFileFlag    = "service-account-key-file"
	audiencesFlag  = "api-audiences"
	signingKeyFlag = "service-account-signing-key-file"
	encryptionFlag = "encryption-provider-config"
	etcdPrefixFlag = "etcd-prefix"
)

// IsRepeatable reports whether a flag is one of those above whose copies add up.
func IsRepeatable(flag string) bool {
	return flag == issuerFlag || flag == keyFileFlag || flag == audiencesFlag
}

// defaultEtcdPrefix is DefaultEtcdPathPrefix of k8s.io/kubernetes/pkg/kubeapiserver/options.
const defaultEtcdPrefix = "/registry"

// checkAPIServerFlags objects to an API server that would reject its predecessor's tokens or be unable to read its
// data. Such an API server passes health checks, so it would not be rolled back (kubernetes/kubernetes#107031).
func checkAPIServerFlags(c Change) []Objection {
	var objections []Objection
	for _, step := range planTransitions(findInstances(c.establishedPods(), apiServer), findInstances(c.After, apiServer)) {
		if step.added == nil || step.added.settings.IncompleteReason != "" {
			continue
		}
		for _, old := range step.removed {
			change := flagChange{old: old, next: *step.added, isRepair: c.IsDriftRepair}
			objections = slices.Concat(objections, change.checkIssuers(), change.checkAudiences(), change.checkKeyFiles(), change.checkEncryption(), change.checkEtcdPrefix(),
				change.checkEtcdOverrides())
		}
	}
	return objections
}

// flagChange holds an API server's configuration before and after a change.
type flagChange struct {
	old, next instance
	// isRepair is true if the old flags are a manual edit and the next flags are from the confirmed revision.
	isRepair bool
}

func (f flagChange) checkIssuers() []Objection {
	old, next := f.old.settings.Values(issuerFlag), f.next.settings.Values(issuerFlag)
	dropped := droppedValues(old, next)
	// New tokens are issued by the first issuer.
	isInUse := len(dropped) > 0 && dropped[0] == old[0]
	isRotating := isInUse && len(droppedValues(next, old)) == 0
	if f.isRepair && !isRotating {
		return nil
	}
	advice := "drop it only after its tokens have been replaced"
	if isInUse {
		// The other API servers reject the tokens of a new issuer until they list it too.
		advice = "add the new issuer last, move it to the top in a second commit that is a barrier, " +
			"and drop the old one after its tokens have been replaced"
	}
	return f.newObjections(TokenIssuer, dropped, "the API server would reject all service account tokens from this issuer, including those of running Pods; "+advice)
}

// checkAudiences checks --api-audiences, which defaults to the issuers. An audience that is dropped together with its
// issuer is not reported twice.
func (f flagChange) checkAudiences() []Objection {
	if f.isRepair || f.old.settings.IncompleteReason != "" {
		return nil
	}
	lostIssuers := droppedValues(f.old.settings.Values(issuerFlag), f.next.settings.Values(issuerFlag))
	dropped := slices.DeleteFunc(droppedValues(effectiveAudiences(f.old), effectiveAudiences(f.next)), func(audience string) bool {
		return slices.Contains(lostIssuers, audience)
	})
	return f.newObjections(TokenAudience, dropped, "the API server would reject all service account tokens for this audience, including those of running Pods; "+
		"list it in --api-audiences until its tokens have been replaced")
}

func effectiveAudiences(server instance) []string {
	if audiences := splitValues(server.settings.Values(audiencesFlag)); len(audiences) > 0 {
		return audiences
	}
	return server.settings.Values(issuerFlag)
}

func (f flagChange) checkKeyFiles() []Objection {
	isInUse := f.old.settings.Get(signingKeyFlag) != f.next.settings.Get(signingKeyFlag)
	isRotating := isInUse && len(droppedKeyFiles(f.next, f.old)) == 0
	if f.isRepair && !isRotating {
		return nil
	}
	return f.newObjections(TokenKey, droppedKeyFiles(f.old, f.next), "the API server would reject all service account tokens that were signed with a key "+
		"from this file, including those of running Pods; repeat the flag for the new key, "+
		"sign with it in a second commit that is a barrier, and drop the old one after its tokens have been replaced")
}

// droppedKeyFiles returns the verification key files that are no longer listed. A host file that is merely mounted at
// another path is not considered dropped.
func droppedKeyFiles(old, next instance) []string {
	nextFiles := next.settings.Values(keyFileFlag)
	return slices.DeleteFunc(droppedValues(old.settings.Values(keyFileFlag), nextFiles), func(file string) bool {
		return slices.ContainsFunc(nextFiles, func(nextFile string) bool {
			isSameHostFile := old.hostFile(file) != "" && old.hostFile(file) == next.hostFile(nextFile)
			return path.Clean(file) == path.Clean(nextFile) || isSameHostFile
		})
	})
}

// checkEncryption objects to the removal of the encryption configuration. It also applies to drift repairs because
// encrypted data, unlike tokens, is never rewritten automatically.
func (f flagChange) checkEncryption() []Objection {
	if f.old.settings.Get(encryptionFlag) == "" || f.next.settings.Get(encryptionFlag) != "" {
		return nil
	}
	advice := "append the identity provider if the configuration lacks it, move it to the top in a commit that is a barrier, " +
		"and once all nodes run that commit, rewrite all encrypted resources before you remove the flag " +
		"(https://kubernetes.io/docs/tasks/administer-cluster/decrypt-data/)"
	return []Objection{f.newObjection(EncryptionConfig, "the API server could no longer read the Secrets and other resources that are encrypted in etcd; "+advice)}
}

func (f flagChange) checkEtcdPrefix() []Objection {
	if f.isRepair || f.old.settings.IncompleteReason != "" {
		return nil
	}
	return f.newObjections(EtcdPrefix, droppedValues([]string{effectiveEtcdPrefix(f.old)}, []string{effectiveEtcdPrefix(f.next)}),
		"the API server would no longer see the objects that are stored under this prefix, and would serve an empty cluster; keep the prefix")
}

// transientResources lists the resources that a cluster can lose, in the form of --etcd-servers-overrides.
var transientResources = []string{"/events", "events.k8s.io/events", "coordination.k8s.io/leases"}

// checkEtcdOverrides objects to an override that is added, changed or dropped, if that leaves a resource none of its servers.
func (f flagChange) checkEtcdOverrides() (objections []Objection) {
	if f.isRepair || f.old.settings.IncompleteReason != "" {
		return nil
	}
	overridden := f.old.settings.EtcdOverrides()
	maps.Copy(overridden, f.next.settings.EtcdOverrides())
	for _, resource := range slices.Sorted(maps.Keys(overridden)) {
		old, next := listServersOf(resource, f.old), listServersOf(resource, f.next)
		if len(droppedValues(old, next)) == len(old) && !slices.Contains(transientResources, resource) {
			objections = append(objections, f.newObjection(EtcdServersOverride,
				"the change of --etcd-servers-overrides moves this resource to other servers, so the API server would no longer see its objects; keep one of its servers",
				resource))
		}
	}
	return objections
}

func listServersOf(resource string, server instance) []string {
	if endpoints, isOverridden := server.settings.EtcdOverrides()[resource]; isOverridden {
		return endpoints
	}
	return splitValues(server.settings.Values("etcd-servers"))
}

func effectiveEtcdPrefix(server instance) string {
	return path.Join("/", cmp.Or(server.settings.Get(etcdPrefixFlag), defaultEtcdPrefix))
}

func (f flagChange) newObjections(rule *Rule, values []string, reason string) []Objection {
	var objections []Objection
	for _, value := range values {
		objections = appendUnique(objections, f.newObjection(rule, reason, value))
	}
	return objections
}

// newObjection returns an objection to dropping a flag. Its subject includes the next release, which comes from Git and
// is therefore the same on all nodes. This makes the override expire with the next upgrade. The rules about tokens omit the release.
func (f flagChange) newObjection(rule *Rule, reason string, dropped ...any) Objection {
	if f.isRepair {
		reason += "; the flag was added manually on this node; run `perch init --into CLONE` to import it into the repository"
	}
	objection := rule.Object(reason, append([]any{f.next.nameAndRelease()}, dropped...)...)
	if rule.OutlastsUpgrades {
		objection.FormerOf = objection.Of
		objection.Of = rule.FormatSubject(append([]any{f.next.name}, dropped...)...)
	}
	return objection
}

// droppedValues returns the old values that are definitely missing from next. An unresolved variable may have any
// value.
func droppedValues(old, next []string) []string {
	added := slices.DeleteFunc(slices.Clone(next), func(value string) bool { return slices.Contains(old, value) })
	if slices.ContainsFunc(added, func(value string) bool { return !controlplane.IsResolved(value) }) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(old), func(value string) bool {
		mayBeInlined := !controlplane.IsResolved(value) && len(added) > 0
		return value == "" || slices.Contains(next, value) || mayBeInlined
	})
}

// splitValues splits the values of a repeated flag that takes comma-separated lists.
func splitValues(values []string) []string {
	return strings.FieldsFunc(strings.Join(values, ","), func(r rune) bool { return r == ',' })
}
