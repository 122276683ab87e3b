package sops

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"golang.org/x/crypto/ssh"

	"github.com/perch-gitops/perch/internal/secretfile"
)

// Identity opens the files that are encrypted for its recipient.
type Identity struct {
	age.Identity
	Recipient string // as in .sops.yaml
}

// ReadIdentities reads files of age identities (age-keygen) and SSH private keys, such as this machine's host key. Package secretfile
// defines how the files are named and who may access them.
//
// It returns all usable identities even if it also returns an error, so that one bad file or line does not disable the other keys.
// The error has the file, line and cause of each mistake, and never quotes a file's content.
func ReadIdentities(files []string) ([]Identity, error) {
	var identities []Identity
	var errs error
	for _, name := range files {
		text, err := secretfile.Read(name)
		if err != nil {
			errs = joinInline(errs, err)
			continue
		}
		found, mistakes := parseIdentities(text)
		identities = append(identities, found...)
		if len(mistakes) > maxMistakes {
			mistakes = append(mistakes[:maxMistakes], fmt.Sprintf("and %d more lines", len(mistakes)-maxMistakes))
		}
		if len(mistakes) > 0 {
			errs = joinInline(errs, fmt.Errorf("secret file %q: %s", name, strings.Join(mistakes, "; ")))
		}
	}
	return identities, errs
}

// maxMistakes limits the mistakes that are listed for one file, which may be the wrong file altogether.
const maxMistakes = 3

// joinInline is errors.Join for a message of one line. The first error may be nil.
func joinInline(first, second error) error {
	if first == nil {
		return second
	}
	return fmt.Errorf("%w; %w", first, second)
}

const (
	agePrefix = "AGE-SECRET-KEY-"
	pemBegin  = "-----BEGIN"
	pemEnd    = "-----END"
)

// parseIdentities describes mistakes in its own words, because the errors of age and ssh may quote the key or name Go types.
func parseIdentities(text []byte) (identities []Identity, mistakes []string) {
	if mistake := describeWrongFormat(text); mistake != "" {
		return nil, []string{"line 1: " + mistake}
	}
	lines := strings.Split(strings.TrimPrefix(string(text), "\ufeff"), "\n")
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	hasPEM := slices.ContainsFunc(lines, isPEMBegin)
	for i := 0; i < len(lines); i++ {
		line := lines[i]
		lineNumber := i + 1
		var identity Identity
		var err error
		switch {
		case line == "" || strings.HasPrefix(line, "#"):
			continue
		case isPEMBegin(line):
			block := firstPEMBlock(lines[i:])
			i += len(block) - 1
			identity, err = parseSSHIdentity(block)
		case hasPEM && !strings.HasPrefix(line, agePrefix): // PEM allows explanatory text around a block (RFC 7468, section 2).
			continue
		default:
			identity, err = parseAgeIdentity(line)
		}
		if err != nil {
			mistakes = append(mistakes, fmt.Sprintf("line %d: %v", lineNumber, err))
			continue
		}
		identities = append(identities, identity)
	}
	if len(identities) == 0 && len(mistakes) == 0 {
		mistakes = append(mistakes, "has only comments and blank lines, and no line that starts with "+agePrefix+": create a key with age-keygen")
	}
	return identities, mistakes
}

const encryptedIdentityMistake = "starts a file that is itself encrypted with age, and the agent cannot ask for a passphrase: store the output of `age --decrypt` instead"

// describeWrongFormat returns why a file cannot be read line by line, or an empty string.
func describeWrongFormat(text []byte) string {
	switch {
	case bytes.HasPrefix(text, []byte("age-encryption.org/")):
		return encryptedIdentityMistake
	case bytes.HasPrefix(text, []byte("\xff\xfe")), bytes.HasPrefix(text, []byte("\xfe\xff")):
		return "is encoded as UTF-16: convert the file with `iconv -f UTF-16 -t UTF-8`"
	case bytes.IndexByte(text, 0) >= 0:
		return "starts a binary or UTF-16 file: a key file is UTF-8 text, as age-keygen and ssh-keygen write it"
	case bytes.HasPrefix(text, []byte("PuTTY-User-Key-File")):
		return "starts a key in PuTTY's format: convert it with `puttygen -O private-openssh`"
	case bytes.IndexByte(text, '\r') >= 0 && bytes.IndexByte(text, '\n') < 0:
		return "ends with a carriage return alone: convert the line endings to LF"
	}
	return ""
}

func parseAgeIdentity(line string) (Identity, error) {
	if identity, err := age.ParseX25519Identity(line); err == nil {
		return Identity{identity, identity.Recipient().String()}, nil
	}
	if identity, err := age.ParseHybridIdentity(line); err == nil {
		return Identity{identity, identity.Recipient().String()}, nil
	}
	return Identity{}, errors.New(describeBadAgeLine(line))
}

func describeBadAgeLine(line string) string {
	upper := strings.ToUpper(line)
	switch {
	case strings.HasPrefix(upper, agePrefix) && strings.ContainsAny(line, " \t"):
		return "has a space or other text in or after the key: put the " + agePrefix + " key alone on its line"
	case strings.HasPrefix(upper, agePrefix) && line != upper:
		return "has lower-case letters: an " + agePrefix + " key is all upper case"
	case strings.HasPrefix(upper, agePrefix):
		return "has an " + agePrefix + " key that is truncated or mistyped: copy it again"
	case strings.Contains(upper, agePrefix):
		return "has quotes or other text before the key: put the " + agePrefix + " key alone on its line"
	case strings.HasPrefix(upper, "AGE-PLUGIN-"):
		return "has the identity of an age plugin, and perch runs no plugins: create an " + agePrefix + " key with age-keygen"
	case strings.HasPrefix(upper, "AGE1"), strings.HasPrefix(upper, "PUBLIC KEY:"):
		return "has a public key, which belongs in .sops.yaml: this file takes the private key, which starts with " + agePrefix
	case strings.HasPrefix(line, "ssh-"), strings.HasPrefix(line, "ecdsa-"):
		return "has an SSH public key, which belongs in .sops.yaml: name the private key, usually the same file without .pub"
	}
	return "is neither a comment (#) nor a key that starts with " + agePrefix + ": remove the line, or create a key with age-keygen"
}

func isPEMBegin(line string) bool { return strings.HasPrefix(line, pemBegin) }

// firstPEMBlock returns the lines up to the first END line, or all lines if there is none.
func firstPEMBlock(lines []string) []string {
	if end := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, pemEnd) }); end >= 0 {
		return lines[:end+1]
	}
	return lines
}

func parseSSHIdentity(lines []string) (Identity, error) {
	const passphraseMistake = "starts an SSH key with a passphrase, which the agent cannot ask for: use a key without one"
	text := []byte(strings.Join(lines, "\n") + "\n")
	block, _ := pem.Decode(text)
	switch label := lines[0]; {
	case strings.Contains(label, "AGE ENCRYPTED FILE"):
		return Identity{}, errors.New(encryptedIdentityMistake)
	case strings.Contains(label, " PGP "):
		return Identity{}, errors.New("starts a PGP block, and perch decrypts only with age and SSH keys: create a key with age-keygen")
	case !strings.Contains(label, "PRIVATE KEY"):
		return Identity{}, errors.New("starts a certificate, a public key or another block that is no SSH private key: name the private key")
	case strings.Contains(label, "ENCRYPTED PRIVATE KEY"):
		return Identity{}, errors.New(passphraseMistake)
	case block == nil:
		return Identity{}, errors.New("starts an SSH private key that is truncated or has lost its line breaks: copy it again, including its END line")
	}
	signer, err := ssh.ParsePrivateKey(text)
	if _, needsPassphrase := errors.AsType[*ssh.PassphraseMissingError](err); needsPassphrase {
		return Identity{}, errors.New(passphraseMistake)
	}
	if err != nil {
		return Identity{}, errors.New("starts an SSH private key that is damaged or of an unknown type: copy it again, or use an ssh-ed25519 or ssh-rsa key")
	}
	identity, err := agessh.ParseIdentity(text)
	if err != nil {
		return Identity{}, fmt.Errorf("starts an SSH key of type %s, and age supports only ssh-ed25519 and ssh-rsa", signer.PublicKey().Type())
	}
	return Identity{identity, strings.TrimSpace(string(ssh.MarshalAuthorizedKey(signer.PublicKey())))}, nil
}
