package sops

import (
	"bytes"
	"regexp"
)

// HasEncryptedValue reports whether text contains a value encrypted by sops. Every file that sops writes does, because
// its MAC is encrypted.
func HasEncryptedValue(text []byte) bool {
	return bytes.Contains(narrowASCII(text), []byte("ENC[AES256_GCM,"))
}

// macFieldPattern matches the MAC field in every sops file format.
var macFieldPattern = regexp.MustCompile(`mac"?\s*[:=]\s*["']?ENC\[AES256_GCM,data:[A-Za-z0-9+/=]+,iv:`)

// IsCiphertext reports whether text is a file written by sops or a single encrypted value. Unlike HasEncryptedValue, it
// returns false for text that only mentions the notation, such as a script.
func IsCiphertext(text []byte) bool {
	return HasEncryptedValue(text) && (encryptedValuePattern.Match(bytes.TrimSpace(text)) || macFieldPattern.Match(narrowASCII(text)))
}

// ValueType returns the type that an encrypted value has once it is decrypted, such as "str" or "int".
func ValueType(value string) (valueType string, isEncrypted bool) {
	match := encryptedValuePattern.FindStringSubmatch(value)
	if match == nil {
		return "", false
	}
	return match[4], true
}

// IsAllPlaintext reports whether a file has values but none of them is encrypted. sops silently writes such a file when
// its rule matches no key. The result is false for a file that cannot be parsed.
func IsAllPlaintext(name string, text []byte) bool {
	f, err := readFile(name, text)
	if err != nil {
		return false
	}
	var hasPlaintext, hasCiphertext bool
	for _, document := range f.documents {
		err := f.rule.walk(document, nil, false, func(e *entry, _ []byte, encrypted bool) error {
			value, _ := e.value.(string)
			valueType, _ := ValueType(value)
			_, isComment := e.value.(comment)
			switch {
			case isComment, valueType == "comment", e.value == "":
			case encrypted:
				hasCiphertext = true
			default:
				hasPlaintext = true
			}
			return nil
		})
		if err != nil {
			return false
		}
	}
	return hasPlaintext && !hasCiphertext
}

// HasSingleValue reports whether sops has encrypted a file as a whole, and the file was not empty. Decrypt then returns the
// original bytes instead of a document.
func HasSingleValue(name string, text []byte) bool {
	f, err := readFile(name, text)
	if err != nil || f.format.name != formatBinary.name {
		return false
	}
	entries := f.documents[0].entries
	if len(entries) != 1 || entries[0].key != "data" {
		return false
	}
	value, _ := entries[0].value.(string)
	valueType, _ := ValueType(value)
	return valueType == "str"
}

// narrowASCII removes the NUL bytes from text, so that its ASCII characters can be searched in any Unicode encoding.
// Unlike decoding, this needs no byte order mark, and also works for a file that mixes encodings.
func narrowASCII(text []byte) []byte { return bytes.ReplaceAll(text, []byte{0}, nil) }
