package sops

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"golang.org/x/crypto/ssh"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/textfile"
)

// Identity is a private key that decrypts the files encrypted for its recipient.
type Identity struct {
	age.Identity
	// Recipient is the public key as written in .sops.yaml.
	Recipient string
}

// ReadIdentities reads age identity files (from age-keygen) and SSH private keys, such as the machine's host key.
// Package secretfile defines how the files are named and which permissions they may have.
//
// It returns all usable identities even if it also returns an error, so that one invalid file or line does not disable
// the other keys. The error includes the file, line and cause of each problem, and never quotes file content.
func ReadIdentities(files []string) ([]Identity, error) {
	var identities []Identity
	var errs error
	for _, name := range files {
		text, err := secretfile.Read(name)
		if err != nil {
			errs = joinInline(errs, err)
			continue
		}
		found, problems := parseIdentities(text)
		identities = append(identities, found...)
		problems = lists.Abbreviate(problems, maxProblemsPerFile, "and %d more lines")
		if len(problems) > 0 {
			errs = joinInline(errs, fmt.Errorf("secret file %q: %s", name, strings.Join(problems, "; ")))
		}
	}
	return identities, errs
}

// maxProblemsPerFile limits the problems that are listed for one file, which may not be a key file at all.
const maxProblemsPerFile = 3

// joinInline is like errors.Join, but keeps the message on one line. The first error may be nil.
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

var lineBreakPattern = regexp.MustCompile(`\r*\n|\r`)

// parseIdentities parses a key file. It does not pass on errors from age and ssh, because they may quote the key or
// mention Go types.
func parseIdentities(text []byte) (identities []Identity, problems []string) {
	text = textfile.Decode(text)
	if problem := describeWrongFormat(text); problem != "" {
		return nil, []string{"line 1: " + problem}
	}
	lines := lineBreakPattern.Split(string(text), -1)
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
			problems = append(problems, fmt.Sprintf("line %d: %v", lineNumber, err))
			continue
		}
		identities = append(identities, identity)
	}
	if len(identities) == 0 && len(problems) == 0 {
		problems = append(problems, "contains only comments and blank lines; expected a line that starts with "+agePrefix+": create a key with age-keygen")
	}
	return identities, problems
}

const encryptedIdentityMessage = "the key file is itself encrypted with age, and the agent cannot prompt for a passphrase: store the output of `age --decrypt` instead"

// describeWrongFormat returns the reason why a file cannot be parsed line by line, or an empty string if it can.
func describeWrongFormat(text []byte) string {
	switch {
	case bytes.HasPrefix(text, []byte("age-encryption.org/")):
		return encryptedIdentityMessage
	case bytes.IndexByte(text, 0) >= 0:
		return "the file is binary or UTF-16: key files must be UTF-8 text, as written by age-keygen and ssh-keygen"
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
	return Identity{}, errors.New(describeInvalidAgeLine(line))
}

func describeInvalidAgeLine(line string) string {
	upper := strings.ToUpper(line)
	switch {
	case strings.HasPrefix(upper, agePrefix) && strings.ContainsAny(line, " \t"):
		return "unexpected space or text in or after the key: put the " + agePrefix + " key alone on its line"
	case strings.HasPrefix(upper, agePrefix) && line != upper:
		return "the key contains lowercase letters: an " + agePrefix + " key must be all uppercase"
	case strings.HasPrefix(upper, agePrefix):
		return "the " + agePrefix + " key is truncated or mistyped: copy it again"
	case strings.Contains(upper, agePrefix):
		return "unexpected quotes or text before the key: put the " + agePrefix + " key alone on its line"
	case strings.HasPrefix(upper, "AGE-PLUGIN-"):
		return "age plugin identities are not supported: create an " + agePrefix + " key with age-keygen"
	case strings.HasPrefix(upper, "AGE1"), strings.HasPrefix(upper, "PUBLIC KEY:"):
		return "found a public key, which belongs in .sops.yaml: this file must contain the private key, which starts with " + agePrefix
	case strings.HasPrefix(line, "ssh-"), strings.HasPrefix(line, "ecdsa-"):
		return "found an SSH public key, which belongs in .sops.yaml: specify the private key, usually the same file without .pub"
	}
	return "expected a comment (#), a key that starts with " + agePrefix + ", or an SSH private key in the OpenSSH format: " +
		"remove the line, convert the key, or create one with age-keygen"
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
	const passphraseMessage = "the SSH key has a passphrase, and the agent cannot prompt for it: use a key without a passphrase" //nolint:gosec // This is a message, not a credential.
	text := []byte(strings.Join(lines, "\n") + "\n")
	block, _ := pem.Decode(text)
	switch label := lines[0]; {
	case strings.Contains(label, "AGE ENCRYPTED FILE"):
		return Identity{}, errors.New(encryptedIdentityMessage)
	case strings.Contains(label, " PGP "):
		return Identity{}, errors.New("found a PGP block, but only age and SSH keys are supported: create a key with age-keygen")
	case !strings.Contains(label, "PRIVATE KEY"):
		return Identity{}, errors.New("found a certificate, public key or other PEM block instead of an SSH private key: specify the private key")
	case strings.Contains(label, "ENCRYPTED PRIVATE KEY"):
		return Identity{}, errors.New(passphraseMessage)
	case block == nil:
		return Identity{}, errors.New("the SSH private key is truncated or has lost its line breaks: copy it again, including its END line")
	}
	signer, err := ssh.ParsePrivateKey(text)
	if _, needsPassphrase := errors.AsType[*ssh.PassphraseMissingError](err); needsPassphrase {
		return Identity{}, errors.New(passphraseMessage)
	}
	if err != nil {
		return Identity{}, errors.New("the SSH private key is corrupt or of an unknown type: copy it again, or use an ssh-ed25519 or ssh-rsa key")
	}
	identity, err := agessh.ParseIdentity(text)
	if err != nil {
		return Identity{}, fmt.Errorf("unsupported SSH key type %s: age supports only ssh-ed25519 and ssh-rsa", signer.PublicKey().Type())
	}
	return Identity{identity, strings.TrimSpace(string(ssh.MarshalAuthorizedKey(signer.PublicKey())))}, nil
}
