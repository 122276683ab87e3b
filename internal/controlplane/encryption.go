package controlplane

import (
	"errors"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// EncryptionConfigFlag names the API server's EncryptionConfiguration. It is also the prefix of the flags that refine it.
const EncryptionConfigFlag = "encryption-provider-config"

// EncryptionConfig holds the parts of an EncryptionConfiguration that perch reads
// (k8s.io/apiserver/pkg/apis/apiserver/v1/types_encryption.go).
type EncryptionConfig struct {
	Resources []struct {
		Resources []string             `json:"resources"`
		Providers []EncryptionProvider `json:"providers"`
	} `json:"resources"`
}

// EncryptionProvider is an entry of a rule's providers, which sets one of its fields.
type EncryptionProvider struct {
	AESCBC    keyList   `json:"aescbc"`
	AESGCM    keyList   `json:"aesgcm"`
	Secretbox keyList   `json:"secretbox"`
	Identity  *struct{} `json:"identity"`
	KMS       *struct {
		APIVersion string `json:"apiVersion"`
		Name       string `json:"name"`
		Endpoint   string `json:"endpoint"`
	} `json:"kms"`
}

type keyList struct {
	Keys []struct {
		Name   string `json:"name"`
		Secret string `json:"secret"`
	} `json:"keys"`
}

// EncryptedPrefix starts every value that an API server has encrypted.
const EncryptedPrefix = "k8s:enc:"

// EncryptionKey is a key or a KMS plugin. The zero value is the identity provider, which stores plaintext.
type EncryptionKey struct {
	// Prefix starts the values that the key has encrypted, such as "k8s:enc:aesgcm:v1:key1:".
	Prefix string
	// Secret is empty for a KMS plugin. It must never be displayed.
	Secret string
	// Endpoint is the socket of a KMS plugin.
	Endpoint string
}

// ProviderAndName returns the parts of the Prefix, such as "aesgcm" and "key1".
func (k EncryptionKey) ProviderAndName() (provider, name string) {
	provider, rest, _ := strings.Cut(strings.TrimPrefix(k.Prefix, EncryptedPrefix), ":")
	_, name, _ = strings.Cut(strings.TrimSuffix(rest, ":"), ":")
	return provider, name
}

// Socket returns the Endpoint in the form of EncryptionConfig.KMSSockets.
func (k EncryptionKey) Socket() string {
	socket := strings.TrimPrefix(k.Endpoint, "unix://")
	if strings.HasPrefix(socket, "/@") {
		return socket[1:]
	}
	return socket
}

// ParseEncryptionConfig parses an EncryptionConfiguration. Its error never quotes the text, which holds keys.
func ParseEncryptionConfig(data []byte) (EncryptionConfig, error) {
	var config EncryptionConfig
	if err := strictyaml.UnmarshalLenient(data, &config); errors.As(err, new(*strictyaml.TooLargeError)) {
		return EncryptionConfig{}, fmt.Errorf("the encryption configuration is too costly to decode: %w", err)
	} else if err != nil {
		return EncryptionConfig{}, errors.New("the encryption configuration is malformed")
	}
	return config, nil
}

// Keys returns the keys for each resource or wildcard, such as "secrets", "*.apps" or "*" for the core group. The first
// key encrypts (k8s.io/apiserver/pkg/server/options/encryptionconfig, getTransformerOverridesAndKMSPluginProbes).
func (c EncryptionConfig) Keys() map[string][]EncryptionKey {
	keys := map[string][]EncryptionKey{}
	for _, rule := range c.Resources {
		for _, resource := range rule.Resources {
			name := schema.ParseGroupResource(resource).String()
			for _, provider := range rule.Providers {
				keys[name] = append(keys[name], provider.Keys()...)
			}
		}
	}
	return keys
}

// Keys returns the keys of a provider in order.
func (p EncryptionProvider) Keys() (keys []EncryptionKey) {
	switch {
	case p.Identity != nil:
		return []EncryptionKey{{}}
	case p.KMS != nil && p.KMS.APIVersion == "v2":
		return []EncryptionKey{{Prefix: EncryptedPrefix + "kms:v2:" + p.KMS.Name + ":", Endpoint: p.KMS.Endpoint}}
	case p.KMS != nil:
		return []EncryptionKey{{Prefix: EncryptedPrefix + "kms:v1:" + p.KMS.Name + ":", Endpoint: p.KMS.Endpoint}}
	}
	add := func(provider string, list keyList) {
		for _, key := range list.Keys {
			keys = append(keys, EncryptionKey{Prefix: EncryptedPrefix + provider + ":v1:" + key.Name + ":", Secret: key.Secret})
		}
	}
	add("aescbc", p.AESCBC)
	add("aesgcm", p.AESGCM)
	add("secretbox", p.Secretbox)
	return keys
}

// KMSSockets returns the sockets of the KMS plugins, as paths in the container. An abstract socket starts with "@"
// (k8s.io/kms/pkg/util, ParseEndpoint).
func (c EncryptionConfig) KMSSockets() []string {
	var sockets []string
	for _, resource := range c.Resources {
		for _, provider := range resource.Providers {
			if provider.KMS == nil {
				continue
			}
			sockets = append(sockets, EncryptionKey{Endpoint: provider.KMS.Endpoint}.Socket())
		}
	}
	return sockets
}
