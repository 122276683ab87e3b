package sops

import (
	"bytes"
	"regexp"
)

// Encrypted reports whether a text contains anything that sops has encrypted. Every file that sops writes does, since its MAC is encrypted.
func Encrypted(text []byte) bool {
	return bytes.Contains(narrowASCII(text), []byte("ENC[AES256_GCM,"))
}

// macField matches the MAC in each format of sops.
var macField = regexp.MustCompile(`mac"?\s*[:=]\s*["']?ENC\[AES256_GCM,data:[A-Za-z0-9+/=]+,iv:`)

// IsCiphertext reports whether a text is a file that sops has written, or one encrypted value of such a file. Unlike Encrypted, it is false
// for a text that only mentions the notation, such as a script.
func IsCiphertext(text []byte) bool {
	return Encrypted(text) && (sealed.Match(bytes.TrimSpace(text)) || macField.Match(narrowASCII(text)))
}

// ValueType returns the type that an encrypted value has once it is decrypted, such as "str" or "int".
func ValueType(value string) (valueType string, isEncrypted bool) {
	match := sealed.FindStringSubmatch(value)
	if match == nil {
		return "", false
	}
	return match[4], true
}

// IsAllPlaintext reports whether a file has values and sops has encrypted none of them. sops writes such a file, without a warning, when its
// rule matches no key. The result is false for a file that Digest refuses.
func IsAllPlaintext(name string, text []byte) bool {
	f, err := read(name, text)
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

// IsUTF16 reports whether a text starts with a byte order mark of UTF-16, which Windows PowerShell writes when output is redirected.
func IsUTF16(text []byte) bool {
	return bytes.HasPrefix(text, []byte("\xff\xfe")) || bytes.HasPrefix(text, []byte("\xfe\xff"))
}

// narrowASCII makes the ASCII characters of a UTF-16 text searchable. It returns any other text unchanged.
func narrowASCII(text []byte) []byte {
	if !IsUTF16(text) {
		return text
	}
	return bytes.ReplaceAll(text, []byte{0}, nil)
}
