// Package keyring compares the keys with which API servers encrypt objects and sign service account tokens.
//
// A [Keyring] holds secrets and stays in memory. Other nodes get its [Summary], from which no key can be derived or
// guessed.
package keyring

import (
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/sops"
)

// Keyring holds the keys of one API server.
type Keyring struct {
	// encryption is the result of EncryptionConfig.Keys. It is nil if the configuration cannot be read.
	encryption map[string][]controlplane.EncryptionKey
	// signingKey is the zero value if it cannot be read, or if an external signer has it.
	signingKey tokenKey
	// verifyingKeys holds the key IDs in each --service-account-key-file. It is nil unless all of the files can be read.
	verifyingKeys map[string][]string
}

// Read returns the keys of an API server. The function readFile takes a path in the container. A part that cannot be read
// is unknown, and no comparison objects to it.
func Read(server controlplane.Settings, readFile func(string) ([]byte, error)) Keyring {
	if server.IncompleteReason != "" {
		return Keyring{}
	}
	k := Keyring{
		encryption:    readEncryptionKeys(server.Get(controlplane.EncryptionConfigFlag), readFile),
		verifyingKeys: readVerifyingKeys(server.Values("service-account-key-file"), readFile),
	}
	if keys := readTokenKeys(server.Get("service-account-signing-key-file"), readFile); len(keys) > 0 && keys[0].private != nil {
		k.signingKey = keys[0]
	}
	return k
}

// ReadNames is like Read for a configuration in which sops may have encrypted the secrets. The result has only the names of
// the encryption keys, and is unknown if those are encrypted too.
func ReadNames(server controlplane.Settings, readFile func(string) ([]byte, error)) Keyring {
	file := server.Get(controlplane.EncryptionConfigFlag)
	encryption := readEncryptionKeys(file, readFile)
	// A file that is encrypted as a whole seems to have no rules.
	if server.IncompleteReason != "" || (file != "" && len(encryption) == 0) {
		return Keyring{}
	}
	for resource, keys := range encryption {
		for i := range keys {
			if sops.HasEncryptedValue([]byte(resource + keys[i].Prefix)) {
				return Keyring{}
			}
			keys[i].Secret = ""
		}
	}
	return Keyring{encryption: encryption}
}

// ListNewlyEncrypted returns the resources and wildcards that k stores in plaintext, and next encrypts.
func (k Keyring) ListNewlyEncrypted(next Keyring) []string {
	if !k.HasEncryptionKeys() || !next.HasEncryptionKeys() {
		return nil
	}
	return slices.DeleteFunc(listResources(k.encryption, next.encryption), func(resource string) bool {
		return selectKeys(k.encryption, resource)[0].Prefix != "" || selectKeys(next.encryption, resource)[0].Prefix == ""
	})
}

// FromEncryptionConfig returns a keyring in which only the encryption keys are known.
func FromEncryptionConfig(config controlplane.EncryptionConfig) Keyring {
	return Keyring{encryption: config.Keys()}
}

func readEncryptionKeys(file string, readFile func(string) ([]byte, error)) map[string][]controlplane.EncryptionKey {
	if file == "" {
		return map[string][]controlplane.EncryptionKey{}
	}
	data, err := readFile(file)
	if err != nil {
		return nil
	}
	config, err := controlplane.ParseEncryptionConfig(data)
	if err != nil {
		return nil
	}
	return config.Keys()
}

const anyResource = "*.*"

// selectKeys returns the keys for a resource or a wildcard. Without a rule, that is the zero value, which stands for the
// identity provider (k8s.io/apiserver/pkg/server/options/encryptionconfig, transformerFromOverrides).
func selectKeys[Key any](rules map[string][]Key, resource string) []Key {
	anyInGroup := schema.GroupResource{Resource: "*", Group: schema.ParseGroupResource(resource).Group}.String()
	for _, name := range []string{resource, anyInGroup, anyResource} {
		if keys := rules[name]; len(keys) > 0 {
			return keys
		}
	}
	return make([]Key, 1)
}

// listResources returns the resources and wildcards for which two sets of rules may select different keys.
func listResources[Key any](a, b map[string][]Key) (resources []string) {
	for _, rules := range []map[string][]Key{a, b} {
		resources = slices.AppendSeq(resources, maps.Keys(rules))
	}
	slices.Sort(resources)
	return slices.Compact(resources)
}

// describeKey returns the provider and the name of a key, such as "aesgcm key key1".
func describeKey(prefix string) string {
	provider, name := controlplane.EncryptionKey{Prefix: prefix}.ProviderAndName()
	if prefix == "" {
		return "the identity provider"
	}
	return "the " + provider + " key " + name
}
