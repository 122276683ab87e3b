package sops

import (
	"strings"
	"testing"
)

// duplicateKeyFile returns a file of the given format that has valid metadata. In content, SECRET stands for an encrypted
// value, and METADATA for the metadata's fields.
func duplicateKeyFile(name, content string) []byte {
	const value = "ENC[AES256_GCM,data:YQ==,iv:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=,tag:AAAAAAAAAAAAAAAAAAAAAA==,type:str]"
	metadata := `"mac": "SECRET", "age": [{"enc": "x"}, {"enc": "y"}]`
	switch name {
	case "a.env":
		metadata = "sops_mac=SECRET\nsops_age__list_0__map_enc=x\nsops_age__list_1__map_enc=y"
	case "a.ini":
		metadata = "mac = SECRET\nage__list_0__map_enc = x\nage__list_1__map_enc = y"
	}
	return []byte(strings.ReplaceAll(strings.ReplaceAll(content, "METADATA", metadata), "SECRET", value))
}

func TestDigest_RejectsDuplicateKeys(t *testing.T) {
	for sentence, test := range map[string]struct{ name, content, want string }{
		"YAML with an empty second value":             {"a.yaml", "a: SECRET\n'a': ''\nsops: {METADATA}", `"a" twice, on lines 1 and 2`},
		"YAML with two encrypted values":              {"a.yaml", "a: SECRET\na: SECRET\nsops: {METADATA}", `"a" twice`},
		"YAML with a null in a list":                  {"a.yaml", "l:\n- a: SECRET\n  a:\nsops: {METADATA}", `"l.a" twice, on lines 2 and 3`},
		"YAML in a later document":                    {"a.yaml", "sops: {METADATA}\n---\na: SECRET\na: ''", `"a" twice, on lines 3 and 4`},
		"YAML with a second sops key":                 {"a.yaml", "sops: {METADATA}\nsops: {a: hunter2}", `"sops" twice`},
		"YAML with a second MAC":                      {"a.yaml", "sops: {METADATA, mac: x}", `"sops.mac" twice`},
		"JSON with an empty second value":             {"a.json", "{\n\"a\": \"SECRET\",\n\n\"\\u0061\": \"\", \"sops\": {METADATA}}", `"a" twice, on lines 2 and 4`},
		"JSON with an empty second object":            {"a.json", `{"a": {"b": "SECRET"}, "a": {}, "sops": {METADATA}}`, `"a" twice`},
		"JSON with a nested null":                     {"a.json", `{"a": [{"b": "SECRET", "b": null}], "sops": {METADATA}}`, `"a.b" twice`},
		"JSON with a second sops key":                 {"a.json", `{"sops": {METADATA}, "sops": {METADATA}}`, `"sops" twice`},
		"a binary file with two contents":             {"a", `{"data": "", "data": "SECRET", "sops": {METADATA}}`, `"data" twice`},
		"dotenv with an empty second value":           {"a.env", "A=SECRET\nMETADATA\nA=", `"A" twice, on lines 1 and 5`},
		"dotenv with a second MAC":                    {"a.env", "METADATA\nsops_mac=SECRET", `"sops_mac" twice, on lines 1 and 4`},
		"INI with a key twice in one section":         {"a.ini", "[s]\na = SECRET\na = SECRET\n[sops]\nMETADATA", `"s.a" twice, on lines 2 and 3`},
		"INI with an empty value in a second section": {"a.ini", "[s]\na = SECRET\n[s]\na =\n[sops]\nMETADATA", `"s.a" twice, on lines 2 and 4`},
		"INI with a second sops section":              {"a.ini", "[sops]\nMETADATA\n[sops]\na = hunter2", `"sops" twice, on lines 1 and 5`},
	} {
		t.Run(sentence, func(t *testing.T) {
			_, err := Digest(test.name, duplicateKeyFile(test.name, test.content))
			if err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("got %v, want an error with %s", err, test.want)
			}
		})
	}
}

func TestDigest_AcceptsHarmlessDuplicateKeys(t *testing.T) {
	for sentence, test := range map[string]struct{ name, content string }{
		"the same key in other mappings and documents": {"a.yaml", "a: [{a: 'SECRET'}, {a: ''}]\nsops: {METADATA}\n---\na: ''\nsops: {METADATA}"},
		"two encrypted JSON values":                    {"a.json", `{"a": "SECRET", "a": "SECRET", "sops": {METADATA}}`},
		"a variable that overrides an empty default":   {"a.env", "A=\nA=SECRET\nA=SECRET\nMETADATA"},
		"a variable named sops":                        {"a.env", "sops=SECRET\nMETADATA"},
		"repeated INI sections":                        {"a.ini", "a = SECRET\n[DEFAULT]\n[s]\na = SECRET\n[s]\na = SECRET\n[s]\n[t]\na =\n[sops]\nMETADATA"},
	} {
		t.Run(sentence, func(t *testing.T) {
			if _, err := Digest(test.name, duplicateKeyFile(test.name, test.content)); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestDecrypt_ToleratesDuplicateKeysOfStoredRevisions(t *testing.T) {
	text := string(encrypted(t)["tls.key"])
	text = strings.Replace(text, `"sops": {`, `"sops": {"version": "3.9.0",`, 1)
	if _, err := Digest("tls.key", []byte(text)); err == nil {
		t.Error("Digest accepts the file")
	}
	if _, err := Decrypt("tls.key", []byte(text), identities(t, "age.txt")); err != nil {
		t.Error(err)
	}
}
