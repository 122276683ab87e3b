package sops

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rsa"
	"errors"
	"io"
	"strings"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"filippo.io/age/armor"
	"golang.org/x/crypto/ssh"

	"github.com/perch-gitops/perch/internal/textfile"
)

var errWrongPassphrase = errors.New("the passphrase is wrong, or the key is damaged")

// ParseIdentities parses the content of a key file for a command. If the file is encrypted with `age --passphrase`, or is an
// SSH key with a passphrase, it calls askPassphrase. Its errors never quote the content.
func ParseIdentities(text []byte, askPassphrase func() ([]byte, error)) ([]age.Identity, error) {
	text = textfile.Decode(text)
	trimmed := bytes.TrimSpace(text)
	if len(trimmed) == 0 {
		return nil, errors.New("it is empty")
	}
	if _, err := ssh.ParseRawPrivateKey(text); errors.As(err, new(*ssh.PassphraseMissingError)) {
		return unlockSSHKey(text, askPassphrase)
	}
	var err error
	if bytes.HasPrefix(trimmed, []byte(armor.Header)) {
		text, err = unlockAgeFile(armor.NewReader(bytes.NewReader(trimmed)), askPassphrase)
	} else if bytes.HasPrefix(text, []byte("age-encryption.org/")) {
		text, err = unlockAgeFile(bytes.NewReader(text), askPassphrase)
	}
	if err != nil {
		return nil, err
	}
	found, problems := parseIdentities(text)
	if len(problems) > 0 {
		return nil, errors.New(strings.Join(problems[:min(len(problems), maxProblemsPerFile)], "; "))
	}
	identities := make([]age.Identity, len(found))
	for i, identity := range found {
		identities[i] = identity.Identity
	}
	return identities, nil
}

func unlockAgeFile(ciphertext io.Reader, askPassphrase func() ([]byte, error)) ([]byte, error) {
	passphrase, err := askPassphrase()
	if err != nil {
		return nil, err
	}
	identity, err := age.NewScryptIdentity(string(passphrase))
	if err != nil {
		return nil, errWrongPassphrase
	}
	plaintext, err := age.Decrypt(ciphertext, identity)
	if err != nil {
		return nil, errWrongPassphrase
	}
	return io.ReadAll(plaintext)
}

func unlockSSHKey(text []byte, askPassphrase func() ([]byte, error)) ([]age.Identity, error) {
	passphrase, err := askPassphrase()
	if err != nil {
		return nil, err
	}
	key, err := ssh.ParseRawPrivateKeyWithPassphrase(text, passphrase)
	if err != nil {
		return nil, errWrongPassphrase
	}
	var identity age.Identity
	switch key := key.(type) {
	case *ed25519.PrivateKey:
		identity, err = agessh.NewEd25519Identity(*key)
	case *rsa.PrivateKey:
		identity, err = agessh.NewRSAIdentity(key)
	default:
		err = errors.New("unsupported SSH key type: age supports only ssh-ed25519 and ssh-rsa")
	}
	if err != nil {
		return nil, err
	}
	return []age.Identity{identity}, nil
}
