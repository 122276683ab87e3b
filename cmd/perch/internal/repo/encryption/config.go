package encryption

import (
	"encoding/json"
	"regexp"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// configuration is a decrypted EncryptionConfiguration whose rules have the same keys, or none.
type configuration struct {
	keys keyList
	// rules holds the rules with keys. The others exempt resources from encryption, and are left alone.
	rules    []rule
	comments int
}

type rule struct {
	index     int
	resources []string
}

func (c configuration) listResources() (resources []string) {
	for _, r := range c.rules {
		resources = append(resources, r.resources...)
	}
	return resources
}

var (
	commentPattern  = regexp.MustCompile(`(?m)^\s*#`)
	resourcePattern = regexp.MustCompile(`^([a-z0-9][a-z0-9.-]*|\*\.\*|\*\.([a-z0-9][a-z0-9.-]*)?)$`)
)

// parseConfiguration parses the output of sops, which writes each comment on a line of its own.
func parseConfiguration(name string, plaintext []byte) (configuration, error) {
	parsed, err := controlplane.ParseEncryptionConfig(plaintext)
	if err != nil {
		return configuration{}, refuse("%s: %v; correct it with `sops edit`", name, err)
	}
	config := configuration{comments: len(commentPattern.FindAll(plaintext, -1))}
	for i, entry := range parsed.Resources {
		var keys keyList
		for j, provider := range entry.Providers {
			found := provider.Keys()
			if len(found) == 0 {
				return config, refuse("%s: resources[%d].providers[%d] has no key; correct it with `sops edit`", name, i, j)
			}
			if provider.KMS != nil {
				return config, refuse("%s: resources[%d].providers[%d] is a KMS plugin; rotate the key in the KMS, or change the providers with `sops edit`", name, i, j)
			}
			for _, k := range found {
				keys = append(keys, newKey(k))
			}
		}
		if keys.findNewest() < 0 {
			continue
		}
		if config.keys != nil && !slices.Equal(keys, config.keys) {
			return config, refuse("%s: resources[%d] has other keys than resources[%d]; change them with `sops edit`", name, i, config.rules[0].index)
		}
		if j := slices.IndexFunc(entry.Resources, func(resource string) bool { return !resourcePattern.MatchString(resource) }); j >= 0 {
			return config, refuse("%s: resources[%d].resources[%d] is not the name of a resource; correct it with `sops edit`", name, i, j)
		}
		config.keys = keys
		config.rules = append(config.rules, rule{index: i, resources: entry.Resources})
	}
	if len(config.rules) == 0 {
		return config, refuse("%s has no key for any resource; add one after identity with `sops edit`", name)
	}
	return config, nil
}

func newKey(k controlplane.EncryptionKey) key {
	if k.Prefix == "" {
		return identityKey
	}
	provider, name := k.ProviderAndName()
	return key{provider: provider, name: name, secret: k.Secret}
}

// providerSettings and namedSecret are the form of a provider in an EncryptionConfiguration.
type providerSettings struct {
	Keys []namedSecret `json:"keys,omitempty"`
}

type namedSecret struct {
	Name   string `json:"name"`
	Secret string `json:"secret"`
}

// formatRule returns the rule that applies the keys to some resources, as JSON. Consecutive keys of a provider share an entry.
func (keys keyList) formatRule(resources []string) ([]byte, error) {
	var providers []map[string]*providerSettings
	for i, k := range keys {
		if i == 0 || keys[i-1].provider != k.provider {
			providers = append(providers, map[string]*providerSettings{k.provider: {}})
		}
		if settings := providers[len(providers)-1][k.provider]; k != identityKey {
			settings.Keys = append(settings.Keys, namedSecret{Name: k.name, Secret: k.secret})
		}
	}
	return json.Marshal(struct {
		Resources []string                       `json:"resources"`
		Providers []map[string]*providerSettings `json:"providers"`
	}{resources, providers})
}
