package keyring_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io/fs"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/keyring"
)

// tokenKeys holds a private key in PEM form for each of the names "a" and "b".
var tokenKeys = map[string]string{"a": generateKey(), "b": generateKey()}

func generateKey() string {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		panic(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}))
}

// newKeyring returns the keys of an API server. Providers are separated by spaces: "identity", "kms", or the name of a key,
// optionally with "=SECRET". The first of the letters in tokens signs, and all of them verify.
func newKeyring(providers, tokens string) keyring.Keyring {
	files := map[string]string{"/sign": tokenKeys[tokens[:1]]}
	for name := range strings.SplitSeq(tokens, "") {
		files["/verify"] += tokenKeys[name]
	}
	command := []string{"kube-apiserver", "--service-account-signing-key-file=/sign", "--service-account-key-file=/verify"}
	if providers != "" {
		command = append(command, "--encryption-provider-config=/encryption")
		files["/encryption"] = "resources:\n- resources: [secrets]\n  providers:\n"
	}
	for provider := range strings.FieldsSeq(providers) {
		switch name, secret, _ := strings.Cut(provider, "="); name {
		case "identity":
			files["/encryption"] += "  - identity: {}\n"
		case "kms":
			files["/encryption"] += "  - kms: {apiVersion: v2, name: vault, endpoint: 'unix:///" + secret + "'}\n"
		default:
			files["/encryption"] += "  - aesgcm: {keys: [{name: " + name + ", secret: hunter2-" + name + secret + "}]}\n"
		}
	}
	return keyring.Read(controlplane.ParseSettings(corev1.Container{Command: command}), func(file string) ([]byte, error) {
		if text, exists := files[file]; exists {
			return []byte(text), nil
		}
		return nil, fs.ErrNotExist
	})
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("error = %v, want %q", err, want)
	}
	if err != nil && strings.Contains(err.Error(), "hunter2") {
		t.Errorf("the error shows a key: %v", err)
	}
}

func TestKeyring_CheckReplacementOfEncryptionKeys(t *testing.T) {
	const unknown = "?"
	for name, tt := range map[string]struct{ current, next, other, want string }{
		"a key is added behind the one in use":            {"old", "old new", "old", ""},
		"a key is used that the other server has":         {"old new", "new old", "old new", ""},
		"a key is used that the other server lacks":       {"old new", "new old", "old", "store secrets with the aesgcm key new, which cp-2 does not have"},
		"a key is dropped that the other server uses":     {"new old", "new", "old new", "drop the aesgcm key old, with which cp-2 still stores secrets"},
		"a key is dropped that no server uses":            {"new old", "new", "new old", ""},
		"the other server has another key of that name":   {"old new", "new old", "old new=x", "does not have"},
		"encryption is prepared":                          {"", "identity new", "", ""},
		"encryption is enabled in one step":               {"", "new identity", "", "does not have"},
		"encryption is turned off in one step":            {"old identity", "", "old identity", "drop the aesgcm key old"},
		"an unknown server is assumed to have these keys": {"old new", "new old", unknown, ""},
		"an unknown server cannot have a new key":         {"old", "new old", unknown, "does not have"},
		"a node catches up with the others":               {"old", "new old", "new old", ""},
		"a conflict from before does not hold a fix":      {"old", "old more", "new", ""},
		"a KMS plugin has another socket on each node":    {"old kms=a", "kms=a old", "old kms=b", ""},
	} {
		t.Run(name, func(t *testing.T) {
			var published *keyring.Summary
			if tt.other != unknown {
				published = newKeyring(tt.other, "a").Summarize()
			}
			wantError(t, newKeyring(tt.current, "a").CheckReplacement(newKeyring(tt.next, "a"), "cp-2", published), tt.want)
		})
	}
}

func TestKeyring_CheckReplacementOfTokenKeys(t *testing.T) {
	for name, tt := range map[string]struct{ current, next, other, want string }{
		"a verifying key is added":                      {"a", "ab", "a", ""},
		"a key signs that the other server verifies":    {"ab", "ba", "ab", ""},
		"a key signs that the other server lacks":       {"ab", "ba", "a", "sign tokens with a key that cp-2 cannot verify"},
		"a key is dropped with which the other signs":   {"ba", "b", "ab", "drop the key with which cp-2 still signs"},
		"a key is dropped with which no server signs":   {"ba", "b", "ba", ""},
		"tags of another signing key are not conflicts": {"ab", "ba", "ba", ""},
	} {
		t.Run(name, func(t *testing.T) {
			published := newKeyring("old", tt.other).Summarize()
			wantError(t, newKeyring("old", tt.current).CheckReplacement(newKeyring("old", tt.next), "cp-2", published), tt.want)
		})
	}
}

func TestKeyring_SummaryAllowsNoGuessing(t *testing.T) {
	first := newKeyring("old", "a").Summarize()
	second := newKeyring("old", "b").Summarize()
	if first.Encrypts["secrets"][0] == second.Encrypts["secrets"][0] {
		t.Error("the tag of an encryption key does not depend on the private signing key")
	}
	if text, err := json.Marshal(first); err != nil || strings.Contains(string(text), "hunter2") {
		t.Errorf("summary = %s, %v", text, err)
	}
	if summary := newKeyring("old", "?").Summarize(); summary != nil {
		t.Errorf("summary without a signing key = %+v, want none", summary)
	}
}

func TestKeyring_FindLostTokenKey(t *testing.T) {
	if file := newKeyring("", "ab").FindLostTokenKey(newKeyring("", "a")); file != "/verify" {
		t.Errorf("file = %q after a key was removed, want /verify", file)
	}
	if file := newKeyring("", "ab").FindLostTokenKey(newKeyring("", "ba")); file != "" {
		t.Errorf("file = %q after the keys were reordered, want none", file)
	}
}

func TestSurvey_FindsObjectsAtRisk(t *testing.T) {
	const encrypted, plain = "k8s:enc:aesgcm:v1:old:data", "k8s\x00data"
	for name, tt := range map[string]struct {
		current, next, stored, want string
		samples                     int
	}{
		"a key in use is removed":          {"new old", "new", encrypted, "secrets that need the aesgcm key old", 1},
		"a key in use gets another secret": {"old", "old=x", encrypted, "secrets that need the aesgcm key old", 1},
		"an unused key is removed":         {"old new", "old", encrypted, "", 1},
		"plaintext loses its provider":     {"old identity", "old", plain, "secrets that need the identity provider", 0},
		"encryption is turned off":         {"identity old", "", encrypted, "the aesgcm key old", 1},
		"an object is already unreadable":  {"new more", "new", encrypted, "", 0},
		"a KMS plugin gets another socket": {"kms=a", "kms=b", "k8s:enc:kms:v2:vault:data", "", 1},
	} {
		t.Run(name, func(t *testing.T) {
			survey := keyring.NewSurvey(newKeyring(tt.current, "a"), newKeyring(tt.next, "a"))
			survey.Add("secrets/default/one", []byte(tt.stored))
			survey.Add("secrets/default/two", []byte(tt.stored))
			wantError(t, survey.Check(), tt.want)
			samples := survey.ReadableSamples()
			if len(samples) != tt.samples || (len(samples) > 0 && samples[0].APIPath() != "/api/v1/namespaces/default/secrets/one") {
				t.Errorf("samples = %+v, want %d", samples, tt.samples)
			}
		})
	}
	t.Run("etcd is not searched if no key is lost", func(t *testing.T) {
		if keyring.NewSurvey(newKeyring("old", "a"), newKeyring("new old", "a")) != nil {
			t.Error("there is a survey")
		}
	})
}

func TestReadNames_ComparesKeysThatSOPSHasEncrypted(t *testing.T) {
	const encrypted = `"ENC[AES256_GCM,data:`
	read := func(config string) keyring.Keyring {
		pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Command: []string{"kube-apiserver", "--encryption-provider-config=/config"}}}}}
		server, _ := controlplane.Find(pod, controlplane.APIServer)
		return keyring.ReadNames(server.Settings, func(string) ([]byte, error) { return []byte(config), nil })
	}
	withKey := func(name, secret string) string {
		return "resources: [{resources: [secrets], providers: [{secretbox: {keys: [{name: " + name + ", secret: " + encrypted + secret + `]"}]}}]}]`
	}
	for name, c := range map[string]struct {
		next       string
		isConflict bool
	}{
		"another key":                         {withKey("b", "1"), true},
		"the same key with a new ciphertext":  {withKey("a", "2"), false},
		"a name that is encrypted":            {withKey(encrypted+`3]"`, "1"), false},
		"a file that is encrypted as a whole": {"data: " + encrypted + `4]"`, false},
	} {
		t.Run(name, func(t *testing.T) {
			if err := read(withKey("a", "1")).CheckReplacement(read(c.next), "another", nil); (err != nil) != c.isConflict {
				t.Errorf("error = %v", err)
			}
		})
	}
}
