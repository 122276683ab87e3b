package encryption

import (
	"crypto/rand"
	"encoding/base64"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/lists"
)

const (
	// keyNameLayout names a key after its creation time in UTC. Keys with any other name count as older.
	keyNameLayout = "key-20060102-150405"
	// keyBytes suits all providers (k8s.io/apiserver/pkg/apis/apiserver/validation/validation_encryption.go).
	keyBytes        = 32
	defaultProvider = "secretbox"
	// maxEditDuration is how long sops may take to write a new key, which may include a prompt for a passphrase.
	maxEditDuration = time.Minute
)

// key is a key of a provider. Its secret must never be displayed.
type key struct{ provider, name, secret string }

// identityKey stands for the provider that stores plaintext.
var identityKey = key{provider: "identity", name: "identity"}

// createdAt returns the zero time for a key that perch has not named.
func (k key) createdAt() time.Time {
	created, _ := time.Parse(keyNameLayout, k.name) //nolint:errcheck // The zero time precedes all others.
	return created
}

// wasAddedAt reports whether a key was added by the edit at a given time. A key that is older than the last edit may have been
// put out of use by hand, and must not encrypt again.
func (k key) wasAddedAt(editedAt time.Time) bool {
	return editedAt.Before(k.createdAt().Add(maxEditDuration))
}

// keyList holds the keys of a rule in order. The first one encrypts, and all of them decrypt.
type keyList []key

// plan returns the remaining steps of a request, and the keys after the first of them. editedAt is the last change of their file.
func (keys keyList) plan(request Request, editedAt time.Time) (keyList, []Step, error) {
	isEncrypting := keys[0] != identityKey
	newest := keys.findNewest()
	switch {
	case request.Retire != "":
		return keys.planRetirement(request.Retire)
	case request.Rotate && !isEncrypting:
		return nil, nil, refuse("identity comes first, so nothing is encrypted yet; run `perch encryption enable` first")
	case !request.Rotate && isEncrypting:
		return keys, nil, nil
	case newest > 0 && (!isEncrypting || keys[newest].wasAddedAt(editedAt)):
		reordered := slices.Concat(keys[newest:newest+1], keys[:newest], keys[newest+1:])
		return reordered, []Step{newUseStep(keys[newest])}, nil
	}
	extended, steps := keys.planNewKey(request.Now)
	return extended, steps, nil
}

// findNewest returns the index of the first key that no other one is newer than, or -1 if there is only identity.
func (keys keyList) findNewest() int {
	newest := -1
	for i, k := range keys {
		if k != identityKey && (newest < 0 || k.createdAt().After(keys[newest].createdAt())) {
			newest = i
		}
	}
	return newest
}

// planNewKey adds a key after the one that encrypts, for the same provider. Its name is the newest even if the clock is behind.
func (keys keyList) planNewKey(now time.Time) (keyList, []Step) {
	added := key{provider: defaultProvider}
	created := now.UTC().Truncate(time.Second)
	if newest := keys.findNewest(); newest >= 0 {
		added.provider = keys[newest].provider
		if !created.After(keys[newest].createdAt()) {
			created = keys[newest].createdAt().Add(time.Second)
		}
	}
	added.name = created.Format(keyNameLayout)
	secret := make([]byte, keyBytes)
	rand.Read(secret)
	added.secret = base64.StdEncoding.EncodeToString(secret)
	return slices.Insert(slices.Clone(keys), 1, added), []Step{{Subject: "Add the encryption key " + added.name}, newUseStep(added)}
}

func newUseStep(k key) Step { return Step{Subject: "Encrypt with the key " + k.name, Barrier: true} }

func (keys keyList) planRetirement(name string) (keyList, []Step, error) {
	remaining := slices.DeleteFunc(slices.Clone(keys), func(k key) bool { return k.name == name })
	switch {
	case len(remaining) == len(keys):
		return nil, nil, refuse("there is no key %q; the keys are %s", name, strings.Join(keys.listNames(), ", "))
	case keys[0].name == name:
		return nil, nil, refuse("%s comes first, so the API servers still write with it; enable or rotate the encryption first", name)
	case len(keys)-len(remaining) > 1:
		return nil, nil, refuse("several keys are named %q; remove the right one with `sops edit`", name)
	}
	subject := "Retire the encryption key " + name
	if name == identityKey.name {
		subject = "Stop reading unencrypted objects"
	}
	return remaining, []Step{{Subject: subject, Barrier: true}}, nil
}

func (keys keyList) listNames() []string {
	return lists.Map(keys, func(k key) string { return k.name })
}
