package sops

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// identities reads keys as a node does. A checkout gives files no mode of their own.
func identities(t testing.TB, names ...string) []Identity {
	t.Helper()
	var files []string
	for _, name := range names {
		text, err := os.ReadFile(filepath.Join("testdata/keys", name))
		check(t, err)
		files = append(files, filepath.Join(t.TempDir(), name))
		check(t, os.WriteFile(files[len(files)-1], text, 0o600))
	}
	all, err := ReadIdentities(files)
	check(t, err)
	return all
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// encrypted are the files that the real sops has written (test/conformance/sops with -update).
func encrypted(t testing.TB) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	found, err := os.ReadDir("testdata/encrypted")
	check(t, err)
	for _, f := range found {
		files[f.Name()], err = os.ReadFile(filepath.Join("testdata/encrypted", f.Name()))
		check(t, err)
	}
	if len(files) == 0 {
		t.Fatal("there are no files")
	}
	return files
}

func TestWhatSopsWroteIsReadToTheByte(t *testing.T) {
	keys := identities(t, "age.txt", "ssh_ed25519", "ssh_rsa")
	for name, text := range encrypted(t) {
		want, err := os.ReadFile(filepath.Join("testdata/plain", name))
		check(t, err)
		for _, key := range keys {
			got, err := Decrypt(name, text, []Identity{key})
			check(t, err)
			if !bytes.Equal(got, want) {
				t.Errorf("%s is read as\n%s\nand sops prints\n%s", name, got, want)
			}
		}
	}
}

// A file's key in a Secret need not end as the file does, and Windows may have saved it.
func TestAnotherNameDoesNotHideHowAFileIsWritten(t *testing.T) {
	keys := identities(t, "age.txt")
	files := encrypted(t)
	for _, name := range []string{"comments.yaml", "settings.json", "settings.env", "settings.ini"} {
		want, err := os.ReadFile(filepath.Join("testdata/plain", name))
		check(t, err)
		saved := append([]byte("\ufeff"), bytes.ReplaceAll(files[name], []byte("\n"), []byte("\r\n"))...)
		for _, text := range [][]byte{files[name], saved} {
			got, err := Decrypt("password", text, keys)
			check(t, err)
			if !bytes.Equal(got, want) {
				t.Errorf("%s is read as\n%s", name, got)
			}
		}
	}
}

// What is flipped is the name and the value of a secret, and the MAC: all that sops authenticates.
func TestEachBitThatIsFlippedIsNoticed(t *testing.T) {
	text := encrypted(t)["encryption.yaml"]
	f, err := readFile("encryption.yaml", text)
	check(t, err)
	key, err := f.decryptDataKey(identities(t, "age.txt"))
	check(t, err)
	flipped := 0
	for _, part := range []string{"secret: ENC[", "    mac: ENC["} {
		from := bytes.Index(text, []byte(part))
		for at := from; text[at] != '\n'; at++ {
			for bit := range 8 {
				changed := bytes.Clone(text)
				changed[at] ^= 1 << bit
				f, err := readFile("encryption.yaml", changed)
				if err == nil {
					err = f.decrypt(key)
				}
				if err == nil {
					t.Errorf("bit %d at %d was not noticed: %s", bit, at, changed[from:bytes.IndexByte(changed[at:], '\n')+at])
				}
				flipped++
			}
		}
	}
	if flipped < 1000 {
		t.Errorf("only %d bits were flipped", flipped)
	}
}

func TestValuesThatChangePlacesAreNoticed(t *testing.T) {
	keys := identities(t, "age.txt")
	text := string(encrypted(t)["order.yaml"]) // a list of two values, and two keys
	lines := strings.SplitAfter(text, "\n")
	for _, at := range []int{1, 3} {
		lines[at], lines[at+1] = lines[at+1], lines[at]
		if _, err := Decrypt("order.yaml", []byte(strings.Join(lines, "")), keys); err == nil {
			t.Errorf("%s and %s", lines[at], lines[at+1])
		}
		lines[at], lines[at+1] = lines[at+1], lines[at]
	}
	_, err := Decrypt("order.yaml", []byte(strings.Join(lines, "")), keys)
	check(t, err)
}

// CI has no key, and a secret is public once it is merged.
func TestAValueThatWasAddedInPlainTextIsFoundWithoutAKey(t *testing.T) {
	for name, text := range encrypted(t) {
		if _, err := Digest(name, text); err != nil {
			t.Errorf("as sops wrote it: %v", err)
		}
	}
	for name, change := range map[string][2]string{
		"encryption.yaml": {"sops:\n", "secret: hunter2\nsops:\n"},
		"order.yaml":      {"sops:\n", "pin: 1234\nsops:\n"},
		"settings.env":    {"sops_mac=", "PASSWORD2=hunter2\nsops_mac="},
	} {
		text := strings.Replace(string(encrypted(t)[name]), change[0], change[1], 1)
		_, err := Digest(name, []byte(text))
		if !errors.Is(err, errPlaintext) || strings.Contains(err.Error(), "hunter2") || strings.Contains(err.Error(), "1234") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestWhatCannotBeReadIsRefusedByName(t *testing.T) {
	const sealed = "a: ENC[AES256_GCM,data:YQ==,iv:YQ==,tag:YQ==,type:str]\nsops:\n    mac: ENC[x]\n    lastmodified: \"2026-12-23T22:00:00Z\"\n    version: 4.0.0\n"
	const open = "    age:\n        - recipient: age1x\n          enc: x\n"
	cases := map[string]struct{ name, text, says string }{
		"a plain file":               {"a.yaml", "password: hunter2\n", "is not encrypted with sops"},
		"a plain JSON file":          {"a.json", `{"password": "hunter2"}`, "is not encrypted with sops"},
		"a list":                     {"a.json", `["hunter2"]`, "is not encrypted with sops"},
		"a plain environment":        {"a.env", "PASSWORD=hunter2\n", "is not encrypted with sops"},
		"a plain INI file":           {"a.ini", "password = hunter2\n", "is not encrypted with sops"},
		"a plain text":               {"password", "hunter2\n", "is not encrypted with sops"},
		"broken YAML":                {"a.yaml", "a: b\npassword: *hunter2\n", "is not valid YAML"},
		"broken JSON":                {"a.json", "{\n\"password\": hunter2}", "at line 2"},
		"a broken environment":       {"a.env", "A=b\nhunter2\n", "line 2"},
		"a broken INI file":          {"a.ini", "[a]\nhunter2\n", "at line 2"},
		"a text without an end":      {"a.ini", "[a]\nb = \"\"\"hunter2\n", "is not valid INI"},
		"a key of AWS":               {"a.yaml", sealed + "    kms:\n        - arn: a\n          enc: x\n    pgp:\n        - fp: b\n          enc: x\n", "is encrypted for AWS KMS and PGP"},
		"a key of Vault":             {"a.yaml", sealed + "    hc_vault:\n        - vault_address: a\n          enc: x\n", "for HashiCorp Vault"},
		"a key of something new":     {"a.yaml", sealed + "    newkms:\n        - id: a\n          enc: x\n", "for newkms"},
		"a key in parts":             {"a.yaml", sealed + "    shamir_threshold: 2\n    key_groups:\n        - age:\n            - recipient: a\n              enc: x\n", "Shamir"},
		"a key in parts, flat":       {"a.env", "A=x\nsops_mac=x\nsops_key_groups__list_0__map_age__list_0__map_enc=x\n", "Shamir"},
		"no key":                     {"a.yaml", sealed + "    age: []\n", "has no recipient"},
		"a field of a newer sops":    {"a.yaml", sealed + open + "    compression: zstd\n", `"compression"`},
		"a list of a newer sops":     {"a.yaml", sealed + open + "    layers:\n        - outer: x\n", `"layers"`},
		"two rules":                  {"a.yaml", sealed + open + "    encrypted_regex: a\n    unencrypted_suffix: b\n", "more than one encryption rule"},
		"an expression that is none": {"a.yaml", sealed + open + "    encrypted_regex: (\n", "not a valid regular expression"},
		"a huge expression":          {"a.yaml", sealed + open + "    encrypted_regex: (a{1000}){1000}\n", "regular expression"},
		"an alias":                   {"a.yaml", "a: &a b\nc: *a\n" + sealed[strings.Index(sealed, "sops:"):] + open, "alias"},
		"a key that is no text":      {"a.yaml", "1: b\n" + sealed + open, "does not produce"},
		"a large file":               {"a.yaml", "a: " + strings.Repeat("b", maxFileBytes), "exceeds the maximum size"},
		"many values":                {"a.json", "[" + strings.Repeat("1,", maxValues+1) + "1]", "exceeds the maximum size"},
		"a deep file":                {"a.json", strings.Repeat(`{"a":`, 5000) + "1" + strings.Repeat("}", 5000), "nested"},
		"a deep YAML file":           {"a.yaml", "a: " + strings.Repeat("[", 5000) + strings.Repeat("]", 5000), "nested"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			_, err := Digest(tc.name, []byte(tc.text))
			if err == nil || !strings.Contains(err.Error(), tc.says) || !strings.Contains(err.Error(), fmt.Sprintf("%q", tc.name)) {
				t.Errorf("the error is %v; it should say %q and name the file", err, tc.says)
			}
			if err != nil && strings.Contains(err.Error(), "hunter2") {
				t.Errorf("the secret is shown: %v", err)
			}
			if _, again := Decrypt(tc.name, []byte(tc.text), nil); again == nil || err == nil || again.Error() != err.Error() {
				t.Errorf("with a key the error is %v", again)
			}
		})
	}
}
