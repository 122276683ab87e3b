package sops

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"golang.org/x/crypto/ssh"
)

func TestAnIdentityIsReadAnewAndItsRecipientKnown(t *testing.T) {
	file := filepath.Join(t.TempDir(), "key")
	for name, recipient := range map[string]string{"age.txt": "age1", "pq.txt": "age1pq1", "ssh_ed25519": "ssh-ed25519 AAAA", "ssh_rsa": "ssh-rsa AAAA"} {
		text, err := os.ReadFile(filepath.Join("testdata/keys", name))
		check(t, err)
		check(t, os.WriteFile(file, text, 0o600))
		got, err := ReadIdentities([]string{file})
		check(t, err)
		if len(got) != 1 || !strings.HasPrefix(got[0].Recipient, recipient) {
			t.Errorf("%s has the recipients %v", name, got)
		}
	}
	t.Setenv("CREDENTIALS_DIRECTORY", filepath.Dir(file))
	_, err := ReadIdentities([]string{"key"})
	check(t, err)
	check(t, os.Chmod(file, 0o644))
	if _, err := ReadIdentities([]string{file}); err == nil || !strings.Contains(err.Error(), "chmod 600 "+file) {
		t.Errorf("everybody can read it, and the error is %v", err)
	}
}

func TestAFileThatHoldsNoIdentityIsRefused(t *testing.T) {
	_, edwards, err := ed25519.GenerateKey(rand.Reader)
	check(t, err)
	locked, err := ssh.MarshalPrivateKeyWithPassphrase(edwards, "", []byte("passphrase"))
	check(t, err)
	curve, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	foreign, err := ssh.MarshalPrivateKey(curve, "")
	check(t, err)
	valid, err := os.ReadFile("testdata/keys/age.txt")
	check(t, err)
	cases := map[string]struct{ text, says string }{
		"a recipient":           {"age1hunter2", "AGE-SECRET-KEY-"},
		"a plugin's identity":   {"AGE-PLUGIN-HUNTER2-1", "AGE-SECRET-KEY-"},
		"a mistake in a line":   {string(valid) + "hunter2\n", "AGE-SECRET-KEY-"},
		"a damaged identity":    {"AGE-SECRET-KEY-1HUNTER2", "AGE-SECRET-KEY-"},
		"only a comment":        {"# hunter2", "AGE-SECRET-KEY-"},
		"a certificate":         {"-----BEGIN CERTIFICATE-----\naHVudGVyMg==\n-----END CERTIFICATE-----\n", "instead of an SSH private key"},
		"a key with passphrase": {string(pem.EncodeToMemory(locked)), "passphrase"},
		"a key of another type": {string(pem.EncodeToMemory(foreign)), "ecdsa-sha2-nistp256"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "key")
			check(t, os.WriteFile(file, []byte(tc.text), 0o600))
			_, err := ReadIdentities([]string{file})
			if err == nil || !strings.Contains(err.Error(), tc.says) || !strings.Contains(err.Error(), file) {
				t.Fatalf("the error is %v; it should say %q and name the file", err, tc.says)
			}
			if strings.Contains(strings.ToLower(err.Error()), "hunter2") {
				t.Errorf("the file's text is shown: %v", err)
			}
		})
	}
}

func TestWhoCannotOpenAFileIsToldForWhomItIs(t *testing.T) {
	text := encrypted(t)["encryption.yaml"]
	made, own := identities(t, "age.txt", "ssh_ed25519"), identities(t, "other.txt")
	for name, tc := range map[string]struct {
		text       string
		identities []Identity
		says       []string
	}{
		"another node's file": {string(text), own, []string{made[0].Recipient, made[1].Recipient, own[0].Recipient, "sops updatekeys"}},
		"no identity":         {string(text), nil, []string{made[0].Recipient, made[1].Recipient, "no identity"}},
		"a damaged key":       {strings.Replace(string(text), "-----END AGE", "AAAA\n            -----END AGE", 1), made[:1], []string{"corrupt", made[0].Recipient}},
	} {
		_, err := Decrypt("etcd.yaml", []byte(tc.text), tc.identities)
		for _, want := range append(tc.says, `"etcd.yaml"`) {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: the error is %v; it should say %q", name, err, want)
			}
		}
	}
}

func readKey(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata/keys", name))
	check(t, err)
	return string(text)
}

func writeKey(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "key")
	check(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func TestReadIdentities_NamesLineAndCause(t *testing.T) {
	//lint:ignore SA1019 Most users have such keys.
	identity, err := age.GenerateX25519Identity()
	check(t, err)
	key := identity.String()
	sshLines := strings.Split(readKey(t, "ssh_ed25519"), "\n")
	for name, tc := range map[string]struct{ text, want string }{
		"truncated key":      {"# comment\n\n" + key[:len(key)-1], "line 3: the AGE-SECRET-KEY- key is truncated"},
		"lower case":         {strings.ToLower(key), "line 1: the key contains lowercase letters"},
		"quotes":             {`"` + key + `"`, "line 1: unexpected quotes"},
		"trailing comment":   {key + " # cp-1", "line 1: unexpected space or text"},
		"public key":         {identity.Recipient().String(), "line 1: found a public key"},
		"SSH public key":     {"ssh-ed25519 AAAA root@cp-1", "line 1: found an SSH public key"},
		"plugin":             {"#\nAGE-PLUGIN-YUBIKEY-1Q", "line 2: age plugin identities are not supported"},
		"PuTTY key":          {"PuTTY-User-Key-File-3: ssh-ed25519", "or an SSH private key in the OpenSSH format"},
		"UTF-16 without BOM": {"A\x00G\x00", "line 1: the file is binary or UTF-16"},
		"encrypted with age": {"age-encryption.org/v1\n-> scrypt", "line 1: the key file is itself encrypted"},
		"armored with age":   {"-----BEGIN AGE ENCRYPTED FILE-----\nYQ==\n-----END AGE ENCRYPTED FILE-----", "line 1: the key file is itself encrypted"},
		"PGP key":            {"-----BEGIN PGP PRIVATE KEY BLOCK-----", "line 1: found a PGP block"},
		"truncated SSH key":  {"\n" + strings.Join(sshLines[:3], "\n"), "line 2: the SSH private key is truncated"},
		"damaged SSH key":    {strings.Replace(strings.Join(sshLines, "\n"), sshLines[1][:8], "AAAAAAAA", 1), "line 1: the SSH private key is corrupt"},
		"the wrong file":     {strings.Repeat("a: b\n", 10), "and 7 more lines"},
	} {
		t.Run(name, func(t *testing.T) {
			file := writeKey(t, tc.text)
			_, err := ReadIdentities([]string{file})
			if err == nil || !strings.Contains(err.Error(), tc.want) || !strings.Contains(err.Error(), file) {
				t.Fatalf("error = %v, want the file and %q", err, tc.want)
			}
			for _, secret := range []string{key[20:30], sshLines[2][:10]} {
				if strings.Contains(strings.ToUpper(err.Error()), strings.ToUpper(secret)) {
					t.Errorf("the error quotes the key: %v", err)
				}
			}
		})
	}
}

func TestReadIdentities_AcceptsHarmlessVariants(t *testing.T) {
	ageKey := readKey(t, "age.txt")
	sshKey := readKey(t, "ssh_ed25519")
	for name, tc := range map[string]struct {
		text string
		want int
	}{
		"BOM and CRLF":           {"\ufeff" + strings.ReplaceAll(ageKey+sshKey, "\n", "\r\n"), 2},
		"indentation":            {"  " + strings.ReplaceAll(ageKey, "\n", " \n  "), 1},
		"two SSH keys":           {sshKey + readKey(t, "ssh_rsa"), 2},
		"text before an SSH key": {"Key of cp-1\n" + sshKey, 1},
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := ReadIdentities([]string{writeKey(t, tc.text)}); err != nil || len(got) != tc.want {
				t.Errorf("got %d identities, %v; want %d", len(got), err, tc.want)
			}
		})
	}
}

func TestReadIdentities_ReturnsUsableKeysBesideMistakes(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	got, err := ReadIdentities([]string{missing, writeKey(t, "typo\n"+readKey(t, "age.txt"))})
	if len(got) != 1 || err == nil || !strings.Contains(err.Error(), missing) || !strings.Contains(err.Error(), "line 1") {
		t.Errorf("got %d identities, %v; want one identity and both mistakes", len(got), err)
	}
}
