package keyring

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
)

const (
	// maxPrefixBytes limits the search for the end of a key's name in a value.
	maxPrefixBytes = 512
	// maxInventorySamples bounds the memory for data in which nearly every value names another key.
	maxInventorySamples = 1000
)

// Inventory finds the encryption keys that stored objects need. Unlike a Survey, it takes them from the objects alone, so
// it also finds keys that no configuration has. It keeps one sample for each resource and key.
type Inventory struct {
	samples []Sample
}

// Add records an object. The path is its key in etcd without the API server's --etcd-prefix.
func (i *Inventory) Add(path string, value []byte) {
	sample := Sample{Path: path, resource: findResource(path, nil), prefix: parsePrefix(value)}
	isCommon := slices.Contains(commonResources, sample.resource)
	if sample.prefix == "" && !isCommon {
		return
	}
	isKnown := slices.ContainsFunc(i.samples, func(other Sample) bool { return other.resource == sample.resource && other.prefix == sample.prefix })
	if isKnown || len(i.samples) == maxInventorySamples {
		return
	}
	if sample.prefix != "" && isCommon {
		sample.Value = value
	}
	i.samples = append(i.samples, sample)
}

// parsePrefix returns the beginning of an encrypted value, "k8s:enc:PROVIDER:VERSION:NAME:", or an empty string.
func parsePrefix(value []byte) string {
	if !bytes.HasPrefix(value, []byte(controlplane.EncryptedPrefix)) {
		return ""
	}
	const prefixFields = 5
	fields := strings.SplitAfterN(string(value[:min(len(value), maxPrefixBytes)]), ":", prefixFields+1)
	return strings.Join(fields[:min(len(fields)-1, prefixFields)], "")
}

// Check returns an error if a keyring has no key with the name that an object needs. Only an API server can tell whether a
// key of that name is the right one; see ReadableSamples. An unknown configuration lacks nothing.
func (i *Inventory) Check(k Keyring) error {
	if !k.HasEncryptionKeys() {
		return nil
	}
	for _, sample := range i.samples {
		keys := selectKeys(k.encryption, findResource(sample.Path, listResources(k.encryption, nil)))
		// The path of a built-in resource does not show its group, so a wildcard for any group may cover it.
		if !slices.Contains(commonResources, sample.resource) {
			keys = slices.Clone(keys)
			for _, others := range k.encryption {
				keys = append(keys, others...)
			}
		}
		// A configured name may contain a colon, at which parsePrefix has stopped.
		hasKey := slices.ContainsFunc(keys, func(key controlplane.EncryptionKey) bool {
			return (key.Prefix == "") == (sample.prefix == "") && strings.HasPrefix(key.Prefix, sample.prefix)
		})
		if !hasKey {
			return errors.New(sample.String())
		}
	}
	return nil
}

// ReadableSamples returns the encrypted samples that any API server can be asked for at their APIPath.
func (i *Inventory) ReadableSamples() []Sample { return filterReadable(i.samples) }

// FindUntested returns an encrypted sample whose key is that of none of the tested samples, or false. Two resources may have
// different keys of the same name.
func (i *Inventory) FindUntested(k Keyring, tested []Sample) (Sample, bool) {
	var testedKeys []controlplane.EncryptionKey
	for _, sample := range tested {
		testedKeys = append(testedKeys, k.findKeys(sample)...)
	}
	isUntested := func(key controlplane.EncryptionKey) bool { return !slices.Contains(testedKeys, key) }
	for _, sample := range i.samples {
		if sample.prefix != "" && slices.ContainsFunc(k.findKeys(sample), isUntested) {
			return sample, true
		}
	}
	return Sample{}, false
}

// FindMismatch returns a sample for which two keyrings have different secrets under the same name, or false.
func (i *Inventory) FindMismatch(a, b Keyring) (Sample, bool) {
	if !a.HasEncryptionKeys() || !b.HasEncryptionKeys() {
		return Sample{}, false
	}
	for _, sample := range i.samples {
		isInB := func(key controlplane.EncryptionKey) bool {
			return slices.ContainsFunc(b.findKeys(sample), func(other controlplane.EncryptionKey) bool { return other.Secret == key.Secret })
		}
		if sample.prefix != "" && !slices.ContainsFunc(a.findKeys(sample), isInB) {
			return sample, true
		}
	}
	return Sample{}, false
}

// FindKMSSocket returns the socket of the plugin that decrypts a sample, as EncryptionConfig.KMSSockets does. It is empty for
// any other provider.
func (k Keyring) FindKMSSocket(sample Sample) string { return k.findKeys(sample)[0].Socket() }

// findKeys returns the keys that may have encrypted a sample. If the keyring has none, the result has only the key's name.
func (k Keyring) findKeys(sample Sample) (keys []controlplane.EncryptionKey) {
	add := func(candidates []controlplane.EncryptionKey) {
		for _, key := range candidates {
			if strings.HasPrefix(key.Prefix, sample.prefix) {
				keys = append(keys, key)
			}
		}
	}
	resources := listResources(k.encryption, nil)
	add(selectKeys(k.encryption, findResource(sample.Path, resources)))
	if len(keys) == 0 { // As in Check, a wildcard for any group may cover the sample.
		for _, resource := range resources {
			add(k.encryption[resource])
		}
	}
	if len(keys) == 0 {
		return []controlplane.EncryptionKey{{Prefix: sample.prefix}}
	}
	return keys
}

// CountKeys returns the number of distinct encryption keys among the samples.
func CountKeys(samples []Sample) int {
	prefixes := map[string]bool{}
	for _, sample := range samples {
		if sample.prefix != "" {
			prefixes[sample.prefix] = true
		}
	}
	return len(prefixes)
}

// DescribeKeys names each key in use once.
func (i *Inventory) DescribeKeys() (names []string) {
	for _, sample := range i.samples {
		if sample.prefix != "" && !slices.Contains(names, sample.DescribeKey()) {
			names = append(names, sample.DescribeKey())
		}
	}
	return names
}

// Samples returns all samples, including those without a value.
func (i *Inventory) Samples() []Sample { return i.samples }
