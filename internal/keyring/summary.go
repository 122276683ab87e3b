package keyring

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"reflect"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// tagBytes is the length of the tag that stands for an encryption key.
const tagBytes = 8

// Summary tells other nodes which keys an API server uses and accepts.
//
// A token key is identified by the ID that every token carries. An encryption key may be a weak passphrase, so its plain
// hash would let anyone test guesses. Its tag is therefore an HMAC with the private key that signs tokens, which all API
// servers of a cluster share, and whose holder controls the cluster anyway.
type Summary struct {
	// Signs is the ID of the key that signs tokens, and with which the tags were computed.
	Signs string `json:"signs,omitempty"`
	// Verifies lists the IDs of the keys that verify tokens.
	Verifies []string `json:"verifies,omitempty"`
	// Encrypts lists the tags for each resource or wildcard. The first key encrypts, and the identity provider's tag is
	// empty. The map is nil if the keys are unknown.
	Encrypts map[string][]string `json:"encrypts,omitzero"`
}

// Summarize returns the summary that a node publishes, or nil if it does not know the key that signs tokens.
func (k Keyring) Summarize() *Summary {
	if k.signingKey.private == nil {
		return nil
	}
	return new(k.summarizeWith(k.signingKey))
}

func (k Keyring) summarizeWith(tagKey tokenKey) Summary {
	summary := Summary{Signs: k.signingKey.id, Verifies: k.listVerifyingKeys()}
	if k.encryption != nil {
		summary.Encrypts = map[string][]string{}
	}
	for resource, keys := range k.encryption {
		for _, key := range keys {
			summary.Encrypts[resource] = append(summary.Encrypts[resource], computeTag(key, tagKey))
		}
	}
	return summary
}

// computeTag omits the socket of a KMS plugin, which may differ between nodes.
func computeTag(key controlplane.EncryptionKey, tagKey tokenKey) string {
	if key.Prefix == "" {
		return ""
	}
	mac := hmac.New(sha256.New, tagKey.private)
	mac.Write([]byte("perch encryption key\x00" + key.Prefix + "\x00" + key.Secret))
	return hex.EncodeToString(mac.Sum(nil)[:tagBytes])
}

// Equal reports whether two keyrings have the same keys in the same roles.
func (k Keyring) Equal(other Keyring) bool {
	return reflect.DeepEqual(k.summarizeWith(k.signingKey), other.summarizeWith(k.signingKey))
}

// Advice tells users how to avoid the errors of CheckReplacement.
const Advice = "every API server must have a key before any of them uses it, and keep it until none does, " +
	"so add, use and remove a key in separate commits, with barriers between them"

// CheckReplacement returns an error if replacing the keys k with next would leave one of two API servers unable to read
// what the other one encrypts or signs. It ignores conflicts that the replacement does not introduce.
//
// The other API server is assumed to have the keys k, as far as its summary is nil or cannot be compared.
func (k Keyring) CheckReplacement(next Keyring, otherName string, published *Summary) error {
	before := k.summarizeWith(k.signingKey)
	after := next.summarizeWith(k.signingKey)
	other := before
	if published != nil && published.Signs != "" {
		other.Signs = published.Signs
		if len(published.Verifies) > 0 {
			other.Verifies = published.Verifies
		}
		if published.Signs == before.Signs && published.Encrypts != nil {
			other.Encrypts = published.Encrypts
		}
	}
	switch {
	case after.Signs != before.Signs && rejectsTokens(other, after):
		return fmt.Errorf("it would sign tokens with a key that %s cannot verify", otherName)
	case rejectsTokens(after, other) && !rejectsTokens(before, other):
		return fmt.Errorf("it would drop the key with which %s still signs tokens", otherName)
	case before.Encrypts == nil || after.Encrypts == nil:
		return nil
	}
	for _, resource := range slices.Concat(listResources(before.Encrypts, after.Encrypts), listResources(other.Encrypts, nil)) {
		old := selectKeys(before.Encrypts, resource)
		own := selectKeys(after.Encrypts, resource)
		theirs := selectKeys(other.Encrypts, resource)
		switch {
		case own[0] != old[0] && !slices.Contains(theirs, own[0]):
			key := selectKeys(next.encryption, resource)[0]
			return fmt.Errorf("it would store %s with %s, which %s does not have", resource, describeKey(key.Prefix), otherName)
		case slices.Contains(old, theirs[0]) && !slices.Contains(own, theirs[0]):
			key := selectKeys(k.encryption, resource)[slices.Index(old, theirs[0])]
			return fmt.Errorf("it would drop %s, with which %s still stores %s", describeKey(key.Prefix), otherName, resource)
		}
	}
	return nil
}

func rejectsTokens(verifier, signer Summary) bool {
	return signer.Signs != "" && len(verifier.Verifies) > 0 && !slices.Contains(verifier.Verifies, signer.Signs)
}
