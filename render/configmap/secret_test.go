package configmap

import (
	"bytes"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// secrets are those of a test.
var secrets = map[string]*Object{
	"kube-system/encryption": {ConfigMap: &corev1.ConfigMap{BinaryData: map[string][]byte{"config.yaml": []byte("ENC[1]"), "plain": []byte("text")}},
		Encrypted: map[string]EncryptedFile{"config.yaml": {Digest: "abc", Name: "o/encryption.sops.yaml", Text: []byte("ENC[1]")}}},
}

func secretIn(file File) string {
	switch {
	case file.Encrypted != nil:
		return " secret " + file.Encrypted.Digest
	case file.Secret:
		return " secret"
	}
	return ""
}

func TestSecretsBecomeFilesThatStayEncrypted(t *testing.T) {
	const mounted = "  containers: [{name: c, volumeMounts: [{name: v, mountPath: /etc/v, subPath: %}]}]\n"
	for _, test := range []struct{ name, path, volume, files string }{
		{"all keys", "config.yaml", "secret: {secretName: encryption}", `0 config.yaml 0644 "" secret abc
0 plain 0644 "text" secret
`},
		{"items, with modes", "a", "secret: {secretName: encryption, defaultMode: 0400, items: [{key: config.yaml, path: a/b}]}", "0 a/b 0400 \"\" secret abc\n"},
		{"beside ConfigMaps", "LAST", "projected: {sources: [{secret: {name: encryption, items: [{key: config.yaml, path: config.yaml}]}}, {configMap: {name: extra}}]}",
			`0 LAST 0644 "x"
0 LEVEL 0644 "more"
0 config.yaml 0644 "" secret abc
`},
		{"an optional one that is missing", "", "secret: {secretName: none, optional: true}", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			spec, files, err := apply(t, strings.Replace(mounted, "%", `"`+test.path+`"`, 1)+"  volumes: [{name: v, "+test.volume+"}]\n")
			if err != nil || files != test.files {
				t.Errorf("%v\ngot:\n%swant:\n%s", err, files, test.files)
			}
			if !strings.Contains(spec, "hostPath:\n    path: "+Root+"/DIGEST\n    type: Directory\n") || strings.Contains(spec, "secret") {
				t.Errorf("the Pod is\n%s", spec)
			}
		})
	}
	for name, test := range map[string]struct{ volume, want string }{
		"a Secret that is not there": {"secret: {secretName: none}", "spec.volumes[0].secret: Secret kube-system/none not found in the overlay; there are other Secrets"},
		"a key that is not there":    {"secret: {secretName: encryption, items: [{key: a, path: a}]}", `spec.volumes[0].secret.items[0].key: key "a" not found in Secret kube-system/encryption (keys: config.yaml, plain)`},
	} {
		if _, _, err := apply(t, "  volumes: [{name: v, "+test.volume+"}]\n"); err == nil || err.Error() != test.want {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestTheDigestIsNotOverWhoCanOpenAFile(t *testing.T) {
	f := Folder{Files: []File{{Path: "a", Mode: 0o644, Secret: true, Encrypted: &EncryptedFile{Digest: "abc", Name: "one.yaml", Text: []byte("for one")}}}}
	other := Folder{Files: []File{{Path: "a", Mode: 0o644, Secret: true, Encrypted: &EncryptedFile{Digest: "abc", Name: "two.yaml", Text: []byte("for two")}}}}
	if f.Digest() != other.Digest() {
		t.Error("another recipient makes another folder")
	}
	const text = `{"files":[{"path":"a","mode":420,"secret":true,"encrypted":{"digest":"abc","name":"one.yaml","text":"Zm9yIG9uZQ=="}}]}`
	if got := string(f.Encode()); got != text {
		t.Errorf("it is stored as %s", got)
	}
	back, err := Decode(f.Digest(), f.Encode())
	if err != nil || !bytes.Equal(back.Encode(), f.Encode()) {
		t.Errorf("read back: %v, %+v", err, back)
	}
	other.Files[0].Encrypted.Digest = "def"
	if f.Digest() == other.Digest() {
		t.Error("another content makes the same folder")
	}
}
