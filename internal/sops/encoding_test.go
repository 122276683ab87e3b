package sops

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

var (
	utf16LE         = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)
	utf16WithoutBOM = unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)

	supportedEncodings = map[string]encoding.Encoding{
		"UTF-8":                        encoding.Nop,
		"UTF-8 with a byte order mark": unicode.UTF8BOM,
		"little-endian UTF-16":         utf16LE,
		"big-endian UTF-16":            unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	}
	lineEndings = map[string]string{"LF": "\n", "CRLF": "\r\n"}
)

// saveAs returns text as an editor saves it.
func saveAs(t *testing.T, text []byte, e encoding.Encoding, lineEnding string) []byte {
	t.Helper()
	saved, err := e.NewEncoder().Bytes(bytes.ReplaceAll(text, []byte("\n"), []byte(lineEnding)))
	check(t, err)
	return saved
}

func TestDecrypt_IgnoresEncodingAndLineEndings(t *testing.T) {
	keys := identities(t, "age.txt")
	files := encrypted(t)
	for _, name := range []string{"secret.yaml", "settings.json", "settings.env", "settings.ini", "binary"} {
		want, err := os.ReadFile("testdata/plain/" + name)
		check(t, err)
		wantDigest, err := Digest(name, files[name])
		check(t, err)
		for encodingName, e := range supportedEncodings {
			for endingName, ending := range lineEndings {
				t.Run(name+" in "+encodingName+" with "+endingName, func(t *testing.T) {
					saved := saveAs(t, files[name], e, ending)
					if got, err := Decrypt(name, saved, keys); err != nil || !bytes.Equal(got, want) {
						t.Errorf("got %q, %v; want %q", got, err, want)
					}
					if got, err := Digest(name, saved); got != wantDigest {
						t.Errorf("got the digest %q, %v; want %q", got, err, wantDigest)
					}
				})
			}
		}
		t.Run(name+" in UTF-16 without a byte order mark is refused with the cause", func(t *testing.T) {
			_, err := Digest(name, saveAs(t, files[name], utf16WithoutBOM, "\n"))
			if err == nil || !strings.Contains(err.Error(), "UTF-16 without a byte order mark") {
				t.Errorf("got %v", err)
			}
		})
	}
}

// The digests are those of release 0.11.0. Another digest would restart the Pods that mount the file.
func TestDigest_IsStableForStoredFiles(t *testing.T) {
	const plainINIDigest = "6828bfc78f409faf1eca9bc2da53a1f91479e5e24a948e16abec06d434e624db"
	keys := identities(t, "age.txt")
	files := encrypted(t)
	// sops 3.13.1 has written this file, and cannot decrypt it, because its INI library drops the single quotes.
	quotes, err := os.ReadFile("testdata/stored/quotes.ini")
	check(t, err)
	for sentence, test := range map[string]struct {
		name                  string
		text                  []byte
		wantDigest, wantStart string
	}{
		"YAML with a comment, as PowerShell saves it": {
			"a.yaml", saveAs(t, files["documents.yaml"], utf16LE, "\r\n"),
			"24521af793d0f142c6facb93d1f89f30ab6cb0255032765b71f3635f84ce435d", "a: 1\n",
		},
		"dotenv with a byte order mark that sops has seen": {
			"a.env", files["bom.env"],
			"14172dc3d38106486f7916be8bd18f206a70f6b2fa8832e3c2c4dc0ddf3ce6b3", "\ufeffPASSWORD=hunter2",
		},
		"dotenv with a byte order mark that an editor has added": {
			"a.env", saveAs(t, files["settings.env"], unicode.UTF8BOM, "\r\n"),
			"835ea7551ba11d3f00d5388ae569ff5ddbfe228f9644584833b664b40d11f408", "# a comment\nPASSWORD=hunter2\n",
		},
		"INI with a comment after the name of a section": {
			"a.ini", bytes.Replace(files["plain.ini"], []byte("[only]"), []byte("[only] ; note"), 1),
			plainINIDigest, "[only]\na = 1\n",
		},
		"INI with single quotes around a plaintext value": {
			"a.ini", quotes,
			"e0d9eafefc7c3819908c6b47027149ffb060906fb73cd1d8057360d9bc21ea6e", "[s]\na_unencrypted = 'x'\n",
		},
	} {
		t.Run(sentence, func(t *testing.T) {
			if got, err := Digest(test.name, test.text); got != test.wantDigest {
				t.Errorf("got the digest %q, %v; want %q", got, err, test.wantDigest)
			}
			if got, err := Decrypt(test.name, test.text, keys); err != nil || !bytes.HasPrefix(got, []byte(test.wantStart)) {
				t.Errorf("got %q, %v; want the start %q", got, err, test.wantStart)
			}
		})
	}
}

func TestIsCiphertext_SearchesAnyEncoding(t *testing.T) {
	text := encrypted(t)["settings.env"]
	for name, saved := range map[string][]byte{
		"UTF-16 without a byte order mark": saveAs(t, text, utf16WithoutBOM, "\n"),
		"UTF-32":                           saveAs(t, text, utf32.UTF32(utf32.LittleEndian, utf32.UseBOM), "\n"),
		"UTF-8 appended to UTF-16":         append(saveAs(t, []byte("# note\n"), utf16LE, "\r\n"), text...),
	} {
		if !IsCiphertext(saved) {
			t.Errorf("%s is not recognized", name)
		}
	}
}

func TestReadIdentities_IgnoresEncodingAndLineEndings(t *testing.T) {
	text := []byte(readKey(t, "age.txt") + readKey(t, "ssh_ed25519"))
	for name, e := range supportedEncodings {
		for _, ending := range []string{"\n", "\r\n", "\r"} {
			saved := saveAs(t, text, e, ending)
			if got, err := ReadIdentities([]string{writeKey(t, string(saved))}); err != nil || len(got) != 2 {
				t.Errorf("a file in %s with %q has %d identities, %v", name, ending, len(got), err)
			}
			if got, err := ParseIdentities(saved, nil); err != nil || len(got) != 2 {
				t.Errorf("an argument in %s with %q has %d identities, %v", name, ending, len(got), err)
			}
		}
	}
}
