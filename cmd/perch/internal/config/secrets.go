package config

import (
	"fmt"

	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/sops"
)

// Secrets configures the decryption of SOPS-encrypted files.
type Secrets struct {
	// Identities lists files that contain age identities or SSH private keys without a passphrase. The files are reread
	// on each use.
	Identities []string `json:"identities,omitempty"`
}

// ListRecipients returns the public keys of the usable identities.
func (s Secrets) ListRecipients() (recipients []string) {
	identities, _ := sops.ReadIdentities(s.Identities) //nolint:errcheck // The agent and `perch check` report unusable files.
	for _, identity := range identities {
		recipients = append(recipients, identity.Recipient)
	}
	return recipients
}

func (s Secrets) validate(report problemReporter) {
	for i, name := range s.Identities {
		if err := secretfile.Validate(name); err != nil {
			report(fmt.Sprintf("secrets.identities[%d]", i), "%v", err)
		}
	}
}

func (s Secrets) fileReferences() (files []fileReference) {
	for i, name := range s.Identities {
		files = append(files, fileReference{fmt.Sprintf("secrets.identities[%d]", i), name, func(name string) ([]byte, error) {
			_, err := sops.ReadIdentities([]string{name})
			return nil, err
		}})
	}
	return files
}
