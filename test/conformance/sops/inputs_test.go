//go:build e2e

package sops

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
)

// inputs are plain files by name, with what .sops.yaml says of them besides the recipients.
var inputs = []struct{ name, text, rule string }{
	{"scalars.yaml", `plain: hunter2
empty: ""
nothing: null
tilde: ~
left out:
integer: 42
negative: -7
octal: 0o17
hexadecimal: 0xff
largest: 9223372036854775807
beyond: 18446744073709551616
float: 3.14
small: 1.5e-9
huge: 1e300
whole: 5.0
infinity: -.inf
truth: true
untruth: FALSE
old truth: yes
date: 2026-12-23
time: 2026-12-23T22:00:00Z
elsewhere: 2026-12-23 22:00:00.5 +02:00
quoted date: "2026-12-23"
quoted number: "42"
quoted truth: "true"
quoted null: "null"
unicode: "żółć 日本 🦜"
invisible: "\x01\t\u2028\r"
blanks: " a "
hash: "a # b"
colon: "a: b"
lines: |
  one
    two

  four
folded: >-
  one
  two
no end: "one\ntwo"
long: ` + strings.Repeat("words that a writer could fold ", 20) + `
binary: !!binary aGVsbG8=
"quoted: key": {a: {b: [1, [2, {c: d}], []], e: {}}}
"42": forty-two
`, ""},
	{"comments.yaml", `# of the file
# in two lines

# of the first key
a: 1 # beside a
# between

# above the list
list:
  # above the first
  - one # beside one
  # above the second
  - two
  # below the last
  - three: 3 # beside three
    # above four
    four: 4
map: # beside map
  # first in map
  x: y
  #
  #no blank
  z: ""
  # last in map
# below the map
last: value
# at the end
`, ""},
	{"documents.yaml", `---
a: 1
---
# of the second
b: 2
---
---
c:
  - 3
`, ""},
	{"order.yaml", "list:\n  - one\n  - two\na: 1\nb: 2\n", ""},
	{"encryption.yaml", `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [secrets]
    providers:
      - aescbc:
          keys:
            - name: key1
              secret: c2VjcmV0IGlzIHNlY3VyZSwgb3IgaXMgaXQ/Cg==
      - identity: {}
`, "encrypted_regex: ^secret$"},
	{"partly.yaml", `a: hunter2
b_plain: 2026-12-23
c_plain: {d: 1.50, e: [true, null, 007], f: "x"}
`, "unencrypted_suffix: _plain"},
	{"suffix.yaml", "a: 1\nb_secret: [hunter2, {c: 5}]\n", "encrypted_suffix: _secret, mac_only_encrypted: true"},
	{"regex.yaml", "name: x\nmetadata: {labels: {a: b}}\ndata: {a: hunter2}\n", "unencrypted_regex: ^(name|metadata)$, mac_only_encrypted: true"},
	{"asked.yaml", `a: 1
# encrypt this
b:
  c: hunter2
  # and its comments
  d: 2
e: 3
f:
  - 1
  # encrypt this too
  - hunter2
  - 2
`, "encrypted_comment_regex: encrypt this"},
	{"spared.yaml", "a: hunter2\n# plain text\nb:\n  # inside\n  c: 1\nd: 2 # plain text\ne: 3\n", "unencrypted_comment_regex: plain text"},
	{"settings.json", `{"text": "hunter2 <&> \u2028 \"", "empty": "", "null": null, "integer": 42, "largest": 9223372036854775807,
"beyond": 18446744073709551616, "float": 3.140, "whole": 5.0, "exponent": 1e21, "small": 1e-7, "true": true, "false": false,
"list": [1, "two", [], {}, [[3]], null], "map": {"a": {"b": "c"}}, "unicode": "żółć 🦜", "": "no key", "a_unencrypted": [1.0, "x"]}`, ""},
	{"settings.env", "# a comment\nPASSWORD=hunter2\nEMPTY=\nQUOTED=\"a b\"\nEQUAL=a=b\nLINES=one\\ntwo\n\nBLANKS= a \n#\nUNICODE=żółć 🦜\nA_unencrypted=plain # text\n", ""},
	{"settings.ini", `; of the file
before = any section
[first]
; of the key
password = hunter2
# of another
# in two lines
long name = "quoted"
empty =
hash = ` + "`a # b; c`" + `
blanks = " a "
lines = """one
two"""
colon : value
[empty]

; of the section
[last.section]
"a=b" = c
a_unencrypted = ` + "`x;y`" + `
number = 42
`, ""},
	{"plain.ini", "[only]\na = 1\n", ""},
	{"tls.key", "-----BEGIN PRIVATE KEY-----\nhunter2\n-----END PRIVATE KEY-----\n", ""},
	{"binary", "\x00\x01hunter2\xc3\xa9\r\n", ""},
	{"nothing", "", ""},
	{"bom.env", "\ufeffPASSWORD=hunter2\r\nsops=a variable\r\n", ""},
	{"unmatched.env", "# a comment\nPASSWORD=hunter2\n", fluxRule},
	{"secret.yaml", secretManifest, fluxRule},
	{"secret.json", `{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}, "stringData": {"token": "hunter2"}}`, fluxRule},
	{"secret-whole.yaml", secretManifest, ""},
	{"secret-partly.yaml", secretManifest, "encrypted_regex: ^data$"},
	{"secret-number.yaml", "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\nstringData: {pin: 1234}\n", fluxRule},
	{"secret-not-base64.yaml", "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\ndata: {token: hunter2!}\n", fluxRule},
	{"secret-docker.yaml", `apiVersion: v1
kind: Secret
metadata: {name: s}
type: kubernetes.io/dockerconfigjson
stringData: {.dockerconfigjson: '{"auths": {}}'}
`, fluxRule},
	{"secret-typed.yaml", "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\ntype: Opaque\nimmutable: true\nstringData: {token: hunter2}\n",
		"unencrypted_regex: ^(apiVersion|kind|metadata)$"},
	{"secrets-and-pod.yaml", `apiVersion: v1
kind: Secret
metadata: {name: first}
stringData: {token: first}
---
---
apiVersion: v1
kind: Pod
metadata: {name: p}
spec:
  containers: [{name: p, image: i, args: ["yes", "2026-12-23", "a\n b\n"], volumeMounts: [{name: s, mountPath: /s}]}]
  volumes: [{name: s, secret: {secretName: s}}]
---
apiVersion: v1
kind: Secret
metadata: {name: s}
stringData: {token: hunter2}
`, fluxRule},
	{"configmap.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: c}\ndata: {token: hunter2}\n", fluxRule},
}

// fluxRule is the rule with which users of Flux encrypt Secret manifests.
const fluxRule = "encrypted_regex: ^(data|stringData)$"

const secretManifest = `apiVersion: v1
kind: Secret
metadata:
  name: s
  namespace: default
data:
  # a comment
  blob: |
    AAH/
    AA==
  token: b3ZlcnJpZGRlbg==
stringData:
  token: hunter2
  tls.key: |
    one
    two
  empty: ""
`

// odd makes a file of texts that a format may write, or read, in a way of its own.
func odd(name string) string {
	random := rand.New(rand.NewPCG(24, 1))
	pieces := strings.Split("a|0|1|.|e|-|+|_|~|y|no|null|true| |  |#|:|'|\"|`|\\|\\n|%|@|&|*|!|?|<|>|,|[|]|{|}|=|;|é|🦜|\u0085|\u2028|\ufeff|\x00|\t|\r|\n|\n\n|2026-12-23|0x|0o7", "|")
	values := map[string]string{}
	var lines strings.Builder
	for i := range 1000 {
		var text strings.Builder
		for range random.IntN(6) {
			text.WriteString(pieces[random.IntN(len(pieces))])
		}
		key := fmt.Sprintf("K%d", i)
		values[key] = text.String()
		fmt.Fprintf(&lines, "%s=%s\n", key, strings.ReplaceAll(text.String(), "\n", `\n`))
	}
	if strings.HasSuffix(name, ".env") {
		return lines.String()
	}
	text, _ := json.Marshal(values) // which is YAML, too
	return string(text)
}
