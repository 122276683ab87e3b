package signature

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	openpgp "github.com/ProtonMail/go-crypto/openpgp/v2"

	"github.com/ProtonMail/go-crypto/openpgp/packet"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// key is one OpenPGP key of a keyring: a primary key with its user ids and subkeys. It is kept as bytes and read for each signature: the library
// remembers in a key which of its self-signatures are valid, judged at the time of the signature that it was asked about first, and that time is the
// sender's to choose.
type key struct {
	packets bytes.Buffer
	primary string          // fingerprint
	ids     []uint64        // of the primary key and the subkeys
	revoked map[string]bool // fingerprints of the primary key and subkeys that a revocation stands behind
}

func (k key) entity() (*openpgp.Entity, error) {
	return openpgp.ReadEntity(packet.NewReader(bytes.NewReader(k.packets.Bytes())))
}

// parseKeyring reads what gpg --export writes, armored or not; several armored blocks may follow each other. The library would skip the keys that it
// does not understand, and lose a revocation with one.
func parseKeyring(content []byte) ([]key, error) {
	if len(content) == 0 {
		return nil, nil
	}
	if content[0]&0x80 != 0 {
		return parseKeys(content)
	}
	var keys []key
	for text := strings.TrimSpace(string(content)) + "\n"; text != ""; {
		block, err := decodeArmor(text)
		if err != nil {
			return nil, fmt.Errorf("%w; write the keys with gpg --export --armor", err)
		}
		if block.kind != "PGP PUBLIC KEY BLOCK" {
			return nil, fmt.Errorf("it holds a %s; write the public keys with gpg --export --armor", sanitize.Text(block.kind, 80))
		}
		more, err := parseKeys(block.body)
		if err != nil {
			return nil, err
		}
		keys = append(keys, more...)
		text = strings.TrimLeft(block.rest, "\n")
	}
	return keys, nil
}

// The packets that matter here: RFC 4880, section 4.3.
const (
	tagSignature    = 2
	tagSecretKey    = 5
	tagPublicKey    = 6
	tagSecretSubkey = 7
	tagPublicSubkey = 14
)

func parseKeys(content []byte) (keys []key, err error) {
	reader := packet.NewOpaqueReader(bytes.NewReader(content))
	current := "" // the key that a signature stands behind
	for {
		p, err := reader.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("it is not a keyring of gpg --export: %w", err)
		}
		switch {
		case p.Tag == tagSecretKey || p.Tag == tagSecretSubkey:
			return nil, errors.New("it holds a private key; take it off this node, and write the public keys with gpg --export")
		case p.Tag == tagPublicKey:
			if current, err = fingerprint(p); err != nil {
				return nil, fmt.Errorf("key %d cannot be read: %w; leave it out", len(keys)+1, err)
			}
			keys = append(keys, key{primary: current, revoked: map[string]bool{}})
		case len(keys) == 0:
			return nil, errors.New("it does not begin with a public key; write it with gpg --export")
		case p.Tag == tagPublicSubkey:
			if current, err = fingerprint(p); err != nil {
				current = "" // of a kind that cannot sign here; the library skips it too
			}
		}
		k := &keys[len(keys)-1]
		switch signatureType(p) {
		case packet.SigTypeKeyRevocation:
			k.revoked[k.primary] = true
		case packet.SigTypeSubkeyRevocation:
			k.revoked[current] = true
		}
		_ = p.Serialize(&k.packets) // to memory
	}
	for i := range keys {
		entity, err := keys[i].entity()
		if err != nil {
			return nil, fmt.Errorf("key %s cannot be read: %w; leave it out, or export it anew", keys[i].primary, err)
		}
		for _, k := range (openpgp.EntityList{entity}).KeysById(0) {
			keys[i].ids = append(keys[i].ids, k.PublicKey.KeyId)
		}
	}
	return keys, nil
}

func fingerprint(p *packet.OpaquePacket) (string, error) {
	parsed, err := p.Parse()
	if err != nil {
		return "", err
	}
	public, ok := parsed.(*packet.PublicKey)
	if !ok {
		return "", errors.New("it is not a public key")
	}
	if public.Version != 4 {
		return "", fmt.Errorf("it is of version %d, and not 4", public.Version)
	}
	return fmt.Sprintf("%X", public.Fingerprint), nil
}

// signatureType reads no more than the type, so that a revocation counts even if the rest of it is not understood.
func signatureType(p *packet.OpaquePacket) packet.SignatureType {
	switch {
	case p.Tag != tagSignature || len(p.Contents) < 3:
		return 0
	case p.Contents[0] <= 3:
		return packet.SignatureType(p.Contents[2])
	}
	return packet.SignatureType(p.Contents[1])
}
