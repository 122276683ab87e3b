package sops

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/sanitize"
)

// keySize is the size of an AES-256 key in bytes.
const keySize = 32

// decryptDataKey decrypts the key that the file's values are encrypted with.
func (m metadata) decryptDataKey(identities []Identity) ([]byte, error) {
	var fileRecipients, nodeRecipients, corrupt []string
	var keys []age.Identity
	for _, identity := range identities {
		nodeRecipients = append(nodeRecipients, identity.Recipient)
		keys = append(keys, identity.Identity)
	}
	for _, r := range m.recipients {
		fileRecipients = append(fileRecipients, r.name)
		if len(keys) == 0 {
			continue
		}
		key, err := unwrapKey(r.key, keys)
		if err == nil {
			return key, nil
		}
		if _, isNoMatch := errors.AsType[*age.NoIdentityMatchError](err); !isNoMatch {
			corrupt = append(corrupt, r.name)
		}
	}
	switch {
	case len(keys) == 0:
		return nil, fmt.Errorf("is encrypted for %s, but this node has no identity to decrypt it: add one to secrets.identities in the agent configuration", formatRecipients(fileRecipients))
	case len(corrupt) > 0:
		return nil, fmt.Errorf("has a corrupt data key for %s: restore the encrypted file", formatRecipients(corrupt))
	}
	return nil, fmt.Errorf("%w: add the node's recipient to .sops.yaml and run `sops updatekeys` on the file", &RecipientError{file: fileRecipients, node: nodeRecipients})
}

// RecipientError reports that a file is encrypted for none of the node's keys. Its message follows the name of the file.
type RecipientError struct{ file, node []string }

func (e *RecipientError) Error() string {
	return fmt.Sprintf("is encrypted for %s, but this node can only decrypt files for %s", formatRecipients(e.file), formatRecipients(e.node))
}

func unwrapKey(armored string, identities []age.Identity) ([]byte, error) {
	r, err := age.Decrypt(armor.NewReader(strings.NewReader(armored)), identities...)
	if err != nil {
		return nil, err
	}
	key, err := io.ReadAll(io.LimitReader(r, keySize+1))
	if err == nil && len(key) != keySize {
		err = fmt.Errorf("invalid data key length %d", len(key))
	}
	return key, err
}

// formatRecipients lists recipients for an error message. It truncates them, because SSH and post-quantum recipients
// are long.
func formatRecipients(recipients []string) string {
	const maxListed, maxLength = 5, 100
	var names []string
	for _, r := range recipients {
		names = append(names, sanitize.Message(r, maxLength))
	}
	return strings.Join(lists.Abbreviate(names, maxListed, "%d more"), ", ")
}
