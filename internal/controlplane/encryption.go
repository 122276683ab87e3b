package controlplane

import (
	"errors"
	"strings"

	"sigs.k8s.io/yaml"
)

// EncryptionConfigFlag names the API server's EncryptionConfiguration. It is also the prefix of the flags that refine it.
const EncryptionConfigFlag = "encryption-provider-config"

// EncryptionConfig holds the parts of an EncryptionConfiguration that perch reads
// (k8s.io/apiserver/pkg/apis/apiserver/v1/types_encryption.go).
type EncryptionConfig struct {
	Resources []struct {
		Providers []struct {
			KMS *struct {
				Endpoint string `json:"endpoint"`
			} `json:"kms"`
		} `json:"providers"`
	} `json:"resources"`
}

// ParseEncryptionConfig parses an EncryptionConfiguration. Its error never quotes the text, which holds keys.
func ParseEncryptionConfig(data []byte) (EncryptionConfig, error) {
	var config EncryptionConfig
	if err := yaml.Unmarshal(data, &config); err != nil {
		return EncryptionConfig{}, errors.New("the encryption configuration is malformed")
	}
	return config, nil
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
			socket := strings.TrimPrefix(provider.KMS.Endpoint, "unix://")
			if strings.HasPrefix(socket, "/@") {
				socket = socket[1:]
			}
			sockets = append(sockets, socket)
		}
	}
	return sockets
}
