// Package credentials recognizes the keys and credentials that a text certainly contains. It makes no guesses from names, so
// its result may fail a pipeline.
//
// It searches the text instead of parsing it, because a key is just as readable in an invalid file, a comment or a script.
package credentials

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/textfile"
)

// Kind is a noun phrase for a credential.
type Kind string

// These are the results of Find.
const (
	None          Kind = ""
	EncryptionKey Kind = "an encryption key"
	PrivateKey    Kind = "a private key"
	Kubeconfig    Kind = "the credential of a kubeconfig"
)

// Find returns the kind of a credential in a file or a value.
func Find(data []byte) Kind {
	text := NormalizeText(data)
	switch {
	case hasEncryptionKey(text):
		return EncryptionKey
	case hasKubeconfigCredential(text):
		return Kubeconfig
	case hasPrivateKey(text), hasEncodedPrivateKey(text), isDERPrivateKey(data):
		return PrivateKey
	}
	return None
}

// NormalizeText returns the same text for the encodings and line endings with which editors and Git write a file.
func NormalizeText(data []byte) string {
	// Without its NUL bytes, ASCII text is also legible in a wide encoding that has no byte order mark.
	text := bytes.ReplaceAll(textfile.Decode(data), []byte{0}, nil)
	return lineEndReplacer.Replace(string(text))
}

var lineEndReplacer = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// unescaper resolves the escape sequences with which a document is embedded in a quoted string.
var unescaper = strings.NewReplacer(`\n`, "\n", `\r`, "", `\t`, " ", `\"`, `"`, `\/`, "/")

// beforeValue matches the text between the name of a field and its value, in YAML or JSON: the colon, and any anchor, tag,
// header of a block scalar, comment or quote.
const beforeValue = `["']?[ \t]*:(?:\s|[&!]\S+\s|[|>][-+\d]*\s|#.*\n)*["']?`

// These providers have their keys in the configuration (k8s.io/apiserver/pkg/apis/apiserver/v1/types_encryption.go).
var localProviders = []string{"aescbc", "aesgcm", "secretbox"}

var encryptionKeyPattern = regexp.MustCompile(`\bsecret` + beforeValue + `([\w+/=-]+)`)

// minEncryptionKeyBytes is the size of the shortest AES key. A placeholder is shorter, or is not Base64.
const minEncryptionKeyBytes = 16

func hasEncryptionKey(text string) bool {
	if !slices.ContainsFunc(localProviders, func(provider string) bool { return strings.Contains(text, provider) }) {
		return false
	}
	return slices.ContainsFunc(encryptionKeyPattern.FindAllStringSubmatch(unescaper.Replace(text), -1), func(match []string) bool {
		key, err := base64.StdEncoding.DecodeString(match[1])
		return err == nil && len(key) >= minEncryptionKeyBytes
	})
}

var (
	usersPattern = regexp.MustCompile(`\busers["']?[ \t]*:`)
	userPattern  = regexp.MustCompile(`\buser["']?[ \t]*:`)
	// credentialPattern matches the secret fields of AuthInfo (k8s.io/client-go/tools/clientcmd/api/v1/types.go) and of
	// its OIDC provider. The groups are the start of a comment and the value.
	credentialPattern = regexp.MustCompile(`(?m)(?:^[ \t]*(#)[# \t]*|^[ \t]*|[{,]\s*)["']?` +
		`(?:token|password|client-key-data|client-secret|(?:id|refresh|access)-token)` + beforeValue + `([^\s"',}]+)`)
	// placeholderPattern matches the values that stand for a credential: a variable of a template, a value that sops has
	// encrypted or kubectl has omitted, and the name of the next field if the value is empty.
	placeholderPattern = regexp.MustCompile(`^(?:[$<{%@*#]|ENC\[|(?:null|~|\.\.\.|…|[A-Z_+-]+|.*:)$)`)
	// kubeconfigPattern tells a kubeconfig from the other files that list users.
	kubeconfigPattern = regexp.MustCompile(`\b(?:clusters|contexts)["']?[ \t]*:|\bkind["']?[ \t]*:[ \t]*["']?Config\b`)
)

// minCommentedCredentialBytes tells a credential in a comment from the first word of an explanation. It is less than the
// length of a bootstrap token.
const minCommentedCredentialBytes = 20

func hasKubeconfigCredential(text string) bool {
	if !strings.Contains(text, "users") {
		return false
	}
	text = unescaper.Replace(text)
	if !usersPattern.MatchString(text) || !userPattern.MatchString(text) || !kubeconfigPattern.MatchString(text) {
		return false
	}
	return slices.ContainsFunc(credentialPattern.FindAllStringSubmatch(text, -1), func(match []string) bool {
		value := match[2]
		isExplanation := match[1] != "" && len(value) < minCommentedCredentialBytes
		return !isExplanation && !placeholderPattern.MatchString(value)
	})
}

var (
	// pemKeyPattern matches the start of a private key with its optional headers (RFC 1421, RFC 4880) and its first line
	// of data. A script that only mentions the label has no such line.
	pemKeyPattern = regexp.MustCompile(`-----BEGIN [A-Z0-9 ]*PRIVATE KEY(?: BLOCK)?-----(?:[\s#]|[\w-]+: .*\n)*[A-Za-z0-9+/]{40}`)
	ageKeyPattern = regexp.MustCompile(`AGE-SECRET-KEY-(?:PQ-)?1[0-9A-Z]{58}`)
)

func hasPrivateKey(text string) bool {
	if strings.Contains(text, "PRIVATE KEY") && pemKeyPattern.MatchString(unescaper.Replace(text)) {
		return true
	}
	return ageKeyPattern.MatchString(text)
}

// encodedPEMPattern matches a PEM file in Base64, which may be wrapped. The prefix is the encoding of "-----BEGIN".
var encodedPEMPattern = regexp.MustCompile(`LS0tLS1CRUdJTi(?:[A-Za-z0-9+/]|\n[ \t]*)+`)

func hasEncodedPrivateKey(text string) bool {
	return slices.ContainsFunc(encodedPEMPattern.FindAllString(text, -1), func(match string) bool {
		encoded := strings.Join(strings.Fields(match), "")
		decoded, err := base64.StdEncoding.DecodeString(encoded[:len(encoded)/4*4]) // The match may end in another word.
		return err == nil && hasPrivateKey(NormalizeText(decoded))
	})
}

func isDERPrivateKey(data []byte) bool {
	const sequenceTag = 0x30
	if len(data) == 0 || data[0] != sequenceTag {
		return false
	}
	_, pkcs8Err := x509.ParsePKCS8PrivateKey(data)
	_, pkcs1Err := x509.ParsePKCS1PrivateKey(data)
	_, ecErr := x509.ParseECPrivateKey(data)
	return pkcs8Err == nil || pkcs1Err == nil || ecErr == nil
}
