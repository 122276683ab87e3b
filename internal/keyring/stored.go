package keyring

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// commonResources lists the resources that clusters usually encrypt. Their objects are always judged, and have the same
// path in the API as in etcd.
var commonResources = []string{"secrets", "configmaps"}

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
	if !current.HasEncryptionKeys() || !next.HasEncryptionKeys() {
		return nil
	}
	s := &Survey{current: current, next: next, resources: listResources(current.encryption, next.encryption)}
	for _, resource := range s.resources {
		for _, key := range selectKeys(current.encryption, resource) {
			if !slices.Contains(selectKeys(next.encryption, resource), key) {
				return s
			}
		}
	}
	return nil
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
		dirs = append(dirs, resource.Resource+"/")
		if resource.Group != "" {
			dirs = append(dirs, resource.Group+"/"+resource.Resource+"/")
		}
	}
	return dirs
}

// Add records an object, unless it is of no interest or there is a sample like it.
func (s *Survey) Add(path string, value []byte) {
	sample := Sample{Path: path, resource: findResource(path, s.resources)}
	isEncrypted := bytes.HasPrefix(value, []byte(controlplane.EncryptedPrefix))
	keys := selectKeys(s.current.encryption, sample.resource)
	i := slices.IndexFunc(keys, func(key controlplane.EncryptionKey) bool {
		return (key.Prefix != "") == isEncrypted && bytes.HasPrefix(value, []byte(key.Prefix))
	})
	// A wildcard also seems to cover plaintext that no API server reads, such as the objects of removed APIs.
	isNamed := slices.Contains(s.resources, sample.resource) || slices.Contains(commonResources, sample.resource)
	if i < 0 || (!isEncrypted && !isNamed) {
		return
	}
	sample.prefix = keys[i].Prefix
	if isEncrypted {
		sample.Value = value
	}
	if !slices.ContainsFunc(s.samples, func(other Sample) bool { return other.resource == sample.resource && other.prefix == sample.prefix }) {
		s.samples = append(s.samples, sample)
	}
}

// findResource returns the resource of a path such as "deployments/default/a" or "example.com/widgets/a". The path of a
// built-in resource does not show its group, so that is the core group unless a configuration names another.
func findResource(path string, configured []string) string {
	first, rest, _ := strings.Cut(path, "/")
	if strings.Contains(first, ".") {
		plural, _, _ := strings.Cut(rest, "/")
		return plural + "." + first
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
