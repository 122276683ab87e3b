package keyring

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// commonResources lists the resources that clusters usually encrypt. Their objects are always judged, and have the same
// path in the API as in etcd.
var commonResources = []string{"secrets", "configmaps"}

// specialDirectories holds the resources whose directory in etcd has another name (SpecialDefaultResourcePrefixes in
// pkg/kubeapiserver/default_storage_factory_builder.go).
var specialDirectories = map[string]string{
	"replicationcontrollers": "controllers", "endpoints": "services/endpoints", "nodes": "minions", "services": "services/specs", "ingresses": "ingress",
}

// untransformedResources lists the API server's own records, which it stores in plaintext even under a wildcard. Their storage comes
// from the StorageFactory itself, and only the RESTOptionsGetter has the keys (k8s.io/apiserver/pkg/server/options/etcd.go).
var untransformedResources = []string{"masterleases", "peerserverleases", "ranges"}

// Survey finds the stored objects that a change of the encryption configuration puts at risk. It keeps one sample for each
// resource and key.
type Survey struct {
	current, next Keyring
	// resources lists the resources and wildcards of both configurations.
	resources []string
	samples   []Sample
}

// Sample is an object as etcd stores it.
type Sample struct {
	// Path is the object's key in etcd, without the API server's --etcd-prefix and without a leading slash.
	Path string
	// Value is nil for an object that is not encrypted, so that no plaintext is kept.
	Value []byte

	resource string
	prefix   string
}

// NewSurvey returns nil unless next lacks a key of current, or reaches a KMS plugin at another socket.
func NewSurvey(current, next Keyring) *Survey {
	if !current.LosesKeyTo(next) {
		return nil
	}
	return &Survey{current: current, next: next, resources: listResources(current.encryption, next.encryption)}
}

// LosesKeyTo reports whether next is known to lack one of the encryption keys of k, which include identity.
func (k Keyring) LosesKeyTo(next Keyring) bool {
	if !k.HasEncryptionKeys() || !next.HasEncryptionKeys() {
		return false
	}
	return slices.ContainsFunc(listResources(k.encryption, next.encryption), func(resource string) bool {
		return slices.ContainsFunc(selectKeys(k.encryption, resource), func(key controlplane.EncryptionKey) bool {
			return !slices.Contains(selectKeys(next.encryption, resource), key)
		})
	})
}

// LosesWriteKeyTo reports whether next is known to lack a key with which k writes. That is the first key of a resource.
func (k Keyring) LosesWriteKeyTo(next Keyring) bool {
	if !k.HasEncryptionKeys() || !next.HasEncryptionKeys() {
		return false
	}
	return slices.ContainsFunc(listResources(k.encryption, next.encryption), func(resource string) bool {
		return !slices.Contains(selectKeys(next.encryption, resource), selectKeys(k.encryption, resource)[0])
	})
}

// HasEncryptionKeys reports whether the encryption configuration, or its absence, is known.
func (k Keyring) HasEncryptionKeys() bool { return k.encryption != nil }

// Directories returns the beginnings of the paths whose objects must be added.
func (s *Survey) Directories() (dirs []string) {
	for _, name := range s.resources {
		resource := schema.ParseGroupResource(name)
		if resource.Resource == "*" {
			return []string{""}
		}
		// Only custom resources and a few built-in ones have their group in the path.
		dirs = append(dirs, cmp.Or(specialDirectories[resource.Resource], resource.Resource)+"/")
		if resource.Group != "" {
			dirs = append(dirs, resource.Group+"/"+resource.Resource+"/")
		}
	}
	return dirs
}

// Add records an object, unless it is of no interest or there is a sample like it.
func (s *Survey) Add(path string, value []byte) {
	isEncrypted := bytes.HasPrefix(value, []byte(controlplane.EncryptedPrefix))
	for _, resource := range s.listCandidates(findResource(path, s.resources), value, isEncrypted) {
		keys := selectKeys(s.current.encryption, resource)
		i := slices.IndexFunc(keys, func(key controlplane.EncryptionKey) bool {
			return (key.Prefix != "") == isEncrypted && bytes.HasPrefix(value, []byte(key.Prefix))
		})
		if i < 0 {
			continue
		}
		sample := Sample{Path: path, resource: resource, prefix: keys[i].Prefix}
		if isEncrypted {
			sample.Value = value
		}
		if !slices.ContainsFunc(s.samples, func(other Sample) bool { return other.resource == sample.resource && other.prefix == sample.prefix }) {
			s.samples = append(s.samples, sample)
		}
		return
	}
}

// listCandidates returns the resources whose rules may apply to an object. The path of a built-in resource does not show its
// group. Plaintext does, and an encrypted object may belong to any group with a wildcard.
func (s *Survey) listCandidates(resource string, value []byte, isEncrypted bool) []string {
	switch {
	case slices.Contains(untransformedResources, resource):
		return nil
	case strings.Contains(resource, "."), slices.Contains(s.resources, resource), slices.Contains(commonResources, resource):
		return []string{resource}
	case !isEncrypted:
		return []string{schema.GroupResource{Resource: resource, Group: parseGroup(value)}.String()}
	}
	candidates := []string{resource}
	for _, name := range s.resources {
		if group, isWildcard := strings.CutPrefix(name, "*."); isWildcard && group != "" && group != "*" {
			candidates = append(candidates, resource+"."+group)
		}
	}
	return candidates
}

// parseGroup returns the API group of an object in protobuf or JSON (k8s.io/apimachinery/pkg/runtime/serializer/protobuf).
func parseGroup(value []byte) string {
	var object runtime.Unknown
	if envelope, isProtobuf := bytes.CutPrefix(value, []byte("k8s\x00")); isProtobuf {
		object.Unmarshal(envelope) //nolint:errcheck // A damaged object counts as one of the core group.
	} else {
		json.Unmarshal(value, &object.TypeMeta) //nolint:errcheck // A damaged object counts as one of the core group.
	}
	return object.GroupVersionKind().Group
}

// findResource returns the resource of a path such as "deployments/default/a" or "example.com/widgets/a". The path of a
// built-in resource does not show its group, so that is the core group unless a configuration names another.
func findResource(path string, configured []string) string {
	first, rest, _ := strings.Cut(path, "/")
	if strings.Contains(first, ".") {
		plural, _, _ := strings.Cut(rest, "/")
		return plural + "." + first
	}
	for resource, dir := range specialDirectories {
		if strings.HasPrefix(path, dir+"/") {
			first = resource
		}
	}
	for _, name := range configured {
		resource := schema.ParseGroupResource(name)
		isBuiltIn := !strings.Contains(resource.Group, ".") || strings.HasSuffix(resource.Group, ".k8s.io")
		if resource.Resource == first && isBuiltIn {
			return name
		}
	}
	return first
}

// Check returns an error if the next configuration lacks the key of a sample. Only an API server can tell whether a KMS
// plugin of the same name still has the key; see ReadableSamples.
func (s *Survey) Check() error {
	for _, sample := range s.samples {
		old := selectKeys(s.current.encryption, sample.resource)
		isKept := slices.ContainsFunc(selectKeys(s.next.encryption, sample.resource), func(key controlplane.EncryptionKey) bool {
			hasSecret := func(o controlplane.EncryptionKey) bool { return o.Prefix == key.Prefix && o.Secret == key.Secret }
			return key.Prefix == sample.prefix && slices.ContainsFunc(old, hasSecret)
		})
		if !isKept {
			return fmt.Errorf("etcd has %s, but the new configuration lacks or changes that", sample)
		}
	}
	return nil
}

// FindUnreadable returns a sample that only the current configuration can read, or false. It is stricter than Check, because
// it also serves when both configurations have been in use: an object whose key has the same name in both may have been
// written with either secret, and plaintext is older than a configuration that encrypts its resource.
func (s *Survey) FindUnreadable() (Sample, bool) {
	for _, sample := range s.samples {
		isOldPlaintext := sample.prefix == "" && selectKeys(s.current.encryption, sample.resource)[0].Prefix != ""
		hasName := func(key controlplane.EncryptionKey) bool { return key.Prefix == sample.prefix }
		if !isOldPlaintext && !slices.ContainsFunc(selectKeys(s.next.encryption, sample.resource), hasName) {
			return sample, true
		}
	}
	return Sample{}, false
}

// Reset forgets all objects that have been added.
func (s *Survey) Reset() { s.samples = nil }

// ReadableSamples returns the encrypted samples that any API server can be asked for at their APIPath.
func (s *Survey) ReadableSamples() []Sample { return filterReadable(s.samples) }

func filterReadable(samples []Sample) []Sample {
	return slices.DeleteFunc(slices.Clone(samples), func(sample Sample) bool {
		return sample.Value == nil || !slices.Contains(commonResources, sample.resource) || strings.Count(sample.Path, "/") != 2
	})
}

// APIPath returns the path of one of the ReadableSamples in the API.
func (s Sample) APIPath() string {
	namespace, name, _ := strings.Cut(strings.TrimPrefix(s.Path, s.resource+"/"), "/")
	return "/api/v1/namespaces/" + namespace + "/" + s.resource + "/" + name
}

// DescribeKey returns the provider and the name of the sample's key.
func (s Sample) DescribeKey() string { return describeKey(s.prefix) }

// String names the resource and the key, but not the object.
func (s Sample) String() string { return s.resource + " that need " + describeKey(s.prefix) }
