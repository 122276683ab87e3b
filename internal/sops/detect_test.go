package sops

import (
	"bytes"
	"strings"
	"testing"
)

// toUTF16 encodes an ASCII text as Windows PowerShell does.
func toUTF16(text []byte) []byte {
	encoded := []byte("\xff\xfe")
	for _, b := range text {
		encoded = append(encoded, b, 0)
	}
	return encoded
}

func TestIsAllPlaintext_OnlyIfNoValueIsEncrypted(t *testing.T) {
	for name, text := range encrypted(t) {
		if got, want := IsAllPlaintext(name, text), name == "unmatched.env"; got != want {
			t.Errorf("%s: got %t, want %t", name, got, want)
		}
	}
}

func TestIsCiphertext_IgnoresMentions(t *testing.T) {
	for name, text := range encrypted(t) {
		if !IsCiphertext(text) || !IsCiphertext(toUTF16(text)) {
			t.Errorf("%s is not recognized", name)
		}
	}
	if IsCiphertext([]byte("grep -q 'mac: ENC[AES256_GCM,' \"$1\"\n")) {
		t.Error("a script counts as ciphertext")
	}
}

func TestDecrypt_Encodings(t *testing.T) {
	keys := identities(t, "age.txt")
	files := encrypted(t)
	t.Run("a byte order mark that sops has seen survives a conversion to CRLF", func(t *testing.T) {
		got, err := Decrypt("bom.env", bytes.ReplaceAll(files["bom.env"], []byte("\n"), []byte("\r\n")), keys)
		if err != nil || !strings.HasPrefix(string(got), "\ufeffPASSWORD=hunter2") {
			t.Errorf("got %q, %v", got, err)
		}
	})
	t.Run("a byte order mark does not hide tampering", func(t *testing.T) {
		if _, err := Decrypt("bom.env", bytes.Replace(files["bom.env"], []byte("PASSWORD"), []byte("PASSWORT"), 1), keys); err == nil {
			t.Error("the file was decrypted")
		}
	})
	t.Run("YAML may be in UTF-16", func(t *testing.T) {
		got, err := Decrypt("secret.yaml", toUTF16(files["secret.yaml"]), keys)
		if err != nil || !strings.Contains(string(got), "token: hunter2") {
			t.Errorf("got %q, %v", got, err)
		}
	})
}
