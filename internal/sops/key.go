package sops

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// keySize is AES-256's.
const keySize = 32

// dataKey opens the key that a file's values are encrypted with.
func (m metadata) dataKey(identities []Identity) ([]byte, error) {
	var madeFor, own, damaged []string
	var keys []age.Identity
	for _, i := range identities {
		own = append(own, i.Recipient)
		keys = append(keys, i.Identity)
	}
	for _, r := range m.recipients {
		madeFor = append(madeFor, r.name)
		if len(keys) == 0 {
			continue
		}
		key, err := unwrap(r.key, keys)
		if err == nil {
			return key, nil
		}
		if _, foreign := errors.AsType[*age.NoIdentityMatchError](err); !foreign {
			damaged = append(damaged, r.name)
		}
	}
	switch {
	case len(keys) == 0:
		return nil, fmt.Errorf("is encrypted for %s, and this node was given no identity that opens it: name one in secrets.identities of its configuration", list(madeFor))
	case len(damaged) > 0:
		return nil, fmt.Errorf("has a damaged key for %s: restore what sops wrote", list(damaged))
	}
	return nil, fmt.Errorf("is encrypted for %s, and this node opens what is encrypted for %s: add that to .sops.yaml, and run `sops updatekeys` on it",
		list(madeFor), list(own))
}

func unwrap(armored string, identities []age.Identity) ([]byte, error) {
	r, err := age.Decrypt(armor.NewReader(strings.NewReader(armored)), identities...)
	if err != nil {
		return nil, err
	}
	key, err := io.ReadAll(io.LimitReader(r, keySize+1))
	if err == nil && len(key) != keySize {
		err = fmt.Errorf("the key has %d bytes", len(key))
	}
	return key, err
}

// list names recipients, of which SSH's and those that withstand quantum computers are long.
func list(recipients []string) string {
	const most, length = 5, 100
	var names []string
	for _, r := range recipients[:min(len(recipients), most)] {
		names = append(names, sanitize.Message(r, length))
	}
	if more := len(recipients) - most; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
}
