package credentials

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"encoding/pem"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"
)

func TestFind_RecognizesOnlyCertainCredentials(t *testing.T) {
	der, err := x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	if got := Find(der); got != PrivateKey {
		t.Errorf("Find(DER) = %q", got)
	}
	encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	toPEM := func(label string, headers map[string]string) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: label, Headers: headers, Bytes: der}))
	}
	key := encode(strings.Repeat("k", 32))
	provider := func(text string) string {
		return "kind: EncryptionConfiguration\nresources:\n- resources: [secrets]\n  providers:\n  - " + text + "\n"
	}
	secret := func(value string) string {
		return provider("aescbc:\n      keys:\n      - name: a\n        secret: " + value)
	}
	user := func(text string) string { return "kind: Config\nusers:\n- name: a\n  user:\n    " + text + "\n" }
	for want, texts := range map[Kind][]string{
		EncryptionKey: {
			secret(key), secret("'" + key + "'"), secret("\n          " + key), secret(">-\n          " + key),
			secret("&a !!str " + key), secret("# rotated\n          " + key), secret(key + "\n\tinvalid: ["),
			secret(encode(strings.Repeat("k", 16))),
			provider(`{"secretbox":{"keys":[{"name":"a","secret":"` + key + `"}]}}`),
			provider("identity: {}\n  # - aesgcm: {keys: [{name: a, secret: " + key + "}]}"),
			strconv.Quote(secret(`"` + key + `"`)),
		},
		PrivateKey: {
			toPEM("PRIVATE KEY", nil), toPEM("CERTIFICATE", nil) + toPEM("EC PRIVATE KEY", nil), toPEM("OPENSSH PRIVATE KEY", nil),
			toPEM("RSA PRIVATE KEY", map[string]string{"Proc-Type": "4,ENCRYPTED", "DEK-Info": "AES-128-CBC,00"}),
			"key: |\n  " + strings.ReplaceAll(toPEM("PRIVATE KEY", nil), "\n", "\n  "),
			`{"private_key": ` + strconv.Quote(toPEM("PRIVATE KEY", nil)) + "}",
			"tls.key: " + encode(toPEM("PRIVATE KEY", nil)) + "\nnext: a\n",
			"AGE-SECRET-KEY-1" + strings.Repeat("Q", 58),
		},
		Kubeconfig: {
			user("token: abc"), user("password: 'abc'"), user("client-key-data: " + key), user("{username: a, password: b}"),
			user("auth-provider:\n      config:\n        refresh-token: abc"), user("# token: abcdef.0123456789abcdef"),
			`{"kind":"Config","users":[{"name":"a","user":{"token":"abc"}}]}`,
		},
		None: {
			"", "0",
			provider("kms: {apiVersion: v2, name: a, endpoint: 'unix:///a'}\n  - identity: {}"),
			secret("<BASE 64 ENCODED SECRET>"), secret("${node.key}"), secret("ENC[AES256_GCM,data:" + key + ",type:str]"),
			secret("THE_KEY_FROM_THE_PASSWORD_STORE"), secret(`""`), "secret: " + key,
			toPEM("CERTIFICATE", nil), toPEM("PUBLIC KEY", nil), "certificate-authority-data: " + encode(toPEM("CERTIFICATE", nil)),
			"grep -q -- '-----BEGIN PRIVATE KEY-----' " + key, "-----BEGIN PRIVATE KEY-----\n...\n-----END PRIVATE KEY-----\n",
			user("tokenFile: /a"), user("client-key: /a"), user(`token: ""`), user("token:\n    client-key: /a"), user("token: null"),
			user("token: ${node.token}"), user("token: __TOKEN__"), user("client-key-data: DATA+OMITTED"), user("# token: see the wiki"),
			user("token: ENC[AES256_GCM,data:a,type:str]"), user("token: # none\n    client-key: /a"),
			"kind: Policy\nrules:\n- users: [a]\n  token: abc\n",
		},
	} {
		for _, text := range texts {
			crlf := strings.ReplaceAll(text, "\n", "\r\n")
			for encoding, data := range map[string][]byte{
				"UTF-8":                 []byte(text),
				"CRLF":                  []byte("\ufeff" + crlf),
				"UTF-16":                encodeUTF16(binary.LittleEndian, "\ufeff"+crlf),
				"UTF-16 without a mark": encodeUTF16(binary.BigEndian, text),
			} {
				if got := Find(data); got != want {
					t.Errorf("Find(%q) in %s = %q, want %q", text, encoding, got, want)
				}
			}
		}
	}
}

func encodeUTF16(order binary.AppendByteOrder, text string) (data []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return data
}
