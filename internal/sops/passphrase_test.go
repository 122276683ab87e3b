package sops

import (
	"bytes"
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"io"
	"testing"

	"filippo.io/age"
	"filippo.io/age/armor"
	"golang.org/x/crypto/ssh"
)

func TestParseIdentities_AsksForAPassphrase(t *testing.T) {
	const passphrase = "correct horse"
	//lint:ignore SA1019 Most users have such keys.
	identity, identityErr := age.GenerateX25519Identity()
	recipient, recipientErr := age.NewScryptRecipient(passphrase)
	block, blockErr := ssh.MarshalPrivateKeyWithPassphrase(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), "", []byte(passphrase))
	if err := errors.Join(identityErr, recipientErr, blockErr); err != nil {
		t.Fatal(err)
	}
	recipient.SetWorkFactor(1)
	var binary, armored bytes.Buffer
	armorer := armor.NewWriter(&armored)
	encrypter, err := age.Encrypt(io.MultiWriter(&binary, armorer), recipient)
	if err == nil {
		_, err = io.WriteString(encrypter, identity.String())
		err = errors.Join(err, encrypter.Close(), armorer.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	for name, file := range map[string][]byte{"age": binary.Bytes(), "armored age": armored.Bytes(), "SSH": pem.EncodeToMemory(block)} {
		t.Run(name, func(t *testing.T) {
			if identities, err := ParseIdentities(file, func() ([]byte, error) { return []byte(passphrase), nil }); err != nil || len(identities) != 1 {
				t.Errorf("got %d identities, %v", len(identities), err)
			}
			if _, err := ParseIdentities(file, func() ([]byte, error) { return []byte("wrong"), nil }); !errors.Is(err, errWrongPassphrase) {
				t.Errorf("with a wrong passphrase: %v", err)
			}
		})
	}
}
