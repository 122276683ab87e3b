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

// pgpKey is an OpenPGP primary key with its user IDs and subkeys. It is stored in serialized form and parsed for every
// signature, because the library caches the validity of self-signatures as of the first signature that it verifies, and
// the sender controls the time of that signature.
type pgpKey struct {
	packets bytes.Buffer
	// fingerprint is the fingerprint of the primary key.
	fingerprint string
	// ids holds the key IDs of the primary key and its subkeys.
	ids []uint64
	// revoked holds the fingerprints of the primary key and subkeys that are followed by a revocation signature.
	revoked map[string]bool
}

func (k pgpKey) parseEntity() (*openpgp.Entity, error) {
	return openpgp.ReadEntity(packet.NewReader(bytes.NewReader(k.packets.Bytes())))
}

// parseKeyring parses the binary or armored output of gpg --export, which may consist of several armored blocks. The
// library's parser is not used because it skips unsupported keys, and could drop a revocation along with them.
func parseKeyring(content []byte) ([]pgpKey, error) {
	if len(content) == 0 {
		return nil, nil
	}
	if content[0]&0x80 != 0 {
		return parseKeys(content)
	}
	var keys []pgpKey
	for text := strings.TrimSpace(string(content)) + "\n"; text != ""; {
		block, err := decodeArmor(text)
		if err != nil {
			return nil, fmt.Errorf("%w; export the keys with gpg --export --armor", err)
		}
		if block.kind != "PGP PUBLIC KEY BLOCK" {
			return nil, fmt.Errorf("file contains a %s; export the public keys with gpg --export --armor", sanitize.Text(block.kind, 80))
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

// These are the relevant packet tags from RFC 4880, section 4.3.
const (
	tagSignature    = 2
	tagSecretKey    = 5
	tagPublicKey    = 6
	tagSecretSubkey = 7
	tagPublicSubkey = 14
)

func parseKeys(content []byte) (keys []pgpKey, err error) {
	reader := packet.NewOpaqueReader(bytes.NewReader(content))
	// current is the fingerprint of the key to which the following signatures apply.
	current := ""
	for {
		p, err := reader.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("invalid keyring (expected the output of gpg --export): %w", err)
		}
		switch {
		case p.Tag == tagSecretKey || p.Tag == tagSecretSubkey:
			return nil, errors.New("file contains a private key; " +
				"remove it from this node and export only the public keys with gpg --export")
		case p.Tag == tagPublicKey:
			if current, err = parseFingerprint(p); err != nil {
				return nil, fmt.Errorf("parse key %d: %w; remove it from the keyring", len(keys)+1, err)
			}
			keys = append(keys, pgpKey{fingerprint: current, revoked: map[string]bool{}})
		case len(keys) == 0:
			return nil, errors.New("keyring does not start with a public key; create it with gpg --export")
		case p.Tag == tagPublicSubkey:
			if current, err = parseFingerprint(p); err != nil {
				// The subkey is of an unsupported type and cannot sign. The library skips it too.
				current = ""
			}
		}
		k := &keys[len(keys)-1]
		switch signatureType(p) {
		case packet.SigTypeKeyRevocation:
			k.revoked[k.fingerprint] = true
		case packet.SigTypeSubkeyRevocation:
			k.revoked[current] = true
		}
		// Writes to a bytes.Buffer cannot fail.
		_ = p.Serialize(&k.packets)
	}
	for i := range keys {
		entity, err := keys[i].parseEntity()
		if err != nil {
			return nil, fmt.Errorf("parse key %s: %w; remove it from the keyring or export it again", keys[i].fingerprint, err)
		}
		for _, k := range (openpgp.EntityList{entity}).KeysById(0) {
			keys[i].ids = append(keys[i].ids, k.PublicKey.KeyId)
		}
	}
	return keys, nil
}

func parseFingerprint(p *packet.OpaquePacket) (string, error) {
	parsed, err := p.Parse()
	if err != nil {
		return "", err
	}
	public, ok := parsed.(*packet.PublicKey)
	if !ok {
		return "", errors.New("packet is not a public key")
	}
	if public.Version != 4 {
		return "", fmt.Errorf("unsupported key version %d, expected 4", public.Version)
	}
	return fmt.Sprintf("%X", public.Fingerprint), nil
}

// signatureType returns the type of a signature packet without parsing the rest, so that a revocation is honored even
// if the packet is otherwise unsupported.
func signatureType(p *packet.OpaquePacket) packet.SignatureType {
	switch {
	case p.Tag != tagSignature || len(p.Contents) < 3:
		return 0
	case p.Contents[0] <= 3:
		return packet.SignatureType(p.Contents[2])
	}
	return packet.SignatureType(p.Contents[1])
}
