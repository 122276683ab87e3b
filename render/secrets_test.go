package render

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/perch-gitops/perch/internal/sops"
)

const secretPod = `-- o/p.yaml --
apiVersion: v1
kind: Pod
metadata: {name: p, namespace: kube-system}
spec:
  containers: [{name: p, image: i, volumeMounts: [{name: s, mountPath: /s}]}]
  volumes: [{name: s, secret: {secretName: s}}]
`

// encryptedTree is an overlay whose Pod mounts a file that the real sops has written.
func encryptedTree(t *testing.T, key, file string) fstest.MapFS {
	t.Helper()
	text, err := os.ReadFile("../internal/sops/testdata/encrypted/" + file)
	if err != nil {
		t.Fatal(err)
	}
	tree := treeOf("-- o/kustomization.yaml --\nnamespace: kube-system\nresources: [p.yaml]\nsecretGenerator: [{name: s, files: [" + key + "=" + file + "]}]\n" + secretPod)
	tree["o/"+file] = &fstest.MapFile{Data: text}
	return tree
}

// kustomize wraps what it makes of a file in base64, and names the Secret by a hash of it.
func TestAFileStaysAsSopsHasWrittenIt(t *testing.T) {
	for _, file := range []string{"encryption.yaml", "comments.yaml", "settings.json", "settings.env", "settings.ini", "tls.key", "nothing"} {
		tree := encryptedTree(t, "key", file)
		for _, where := range []string{"here", "in a process of its own"} {
			t.Run(file+", "+where, func(t *testing.T) {
				if where != "here" {
					inItsOwnProcess(t)
				}
				ms, err := overlays(t, tree, "o")
				if err != nil {
					t.Fatal(err)
				}
				if len(ms) != 1 || len(ms[0].Volumes) != 1 || len(ms[0].Volumes[0].Files) != 1 {
					t.Fatalf("got %+v", ms)
				}
				got := ms[0].Volumes[0].Files[0]
				if !got.Secret || got.Encrypted == nil || got.Encrypted.Name != "o/"+file || string(got.Encrypted.Text) != string(tree["o/"+file].Data) || len(got.Data) > 0 {
					t.Errorf("it is %+v", got)
				}
			})
		}
	}
}

func TestWhoCanOpenAFileRestartsNoPod(t *testing.T) {
	tree := encryptedTree(t, "config.yaml", "encryption.yaml")
	rendered := func() string {
		t.Helper()
		ms, err := overlays(t, tree, "o")
		if err != nil {
			t.Fatal(err)
		}
		return ms.Digest()
	}
	before, text := rendered(), string(tree["o/encryption.yaml"].Data)
	first := strings.Index(text, "        - enc:")
	last := strings.LastIndex(text, "        - enc:")
	if first < 0 || first == last {
		t.Fatalf("the file is not for several recipients:\n%s", text)
	}
	tree["o/encryption.yaml"].Data = []byte(text[:first] + text[last:])
	if _, err := sops.Digest("encryption.yaml", tree["o/encryption.yaml"].Data); err != nil {
		t.Fatal(err)
	}
	if rendered() != before {
		t.Error("without a recipient it is another revision")
	}
	tree["o/encryption.yaml"].Data = []byte(strings.Replace(text, "name: key1", "name: key2", 1))
	if rendered() == before {
		t.Error("with another content it is the same revision")
	}
}

func TestPlainSecretsNeedTheFleetFile(t *testing.T) {
	plain := "-- o/kustomization.yaml --\nnamespace: kube-system\nresources: [p.yaml]\nsecretGenerator: [{name: s, literals: [password=hunter2]}]\n" + secretPod
	const fleet = "-- perch.yaml --\napiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: o, nodeSelector: {}}]\n"
	for name, test := range map[string]struct{ fleet, says string }{
		"no fleet file":           {"", `"password" is in plaintext`},
		"one that says nothing":   {fleet, `"password" is in plaintext`},
		"one that forbids them":   {fleet + "allowPlainSecrets: false\n", `"password" is in plaintext`},
		"one that allows them":    {fleet + "allowPlainSecrets: true\n", ""},
		"one that cannot be read": {fleet + "allowPlainSecrets: true\nunknown: 1\n", `"password" is in plaintext`},
	} {
		ms, err := overlays(t, treeOf(plain+test.fleet), "o")
		if test.says != "" {
			if err == nil || !strings.Contains(err.Error(), test.says) || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%s: got %v", name, err)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if file := ms[0].Volumes[0].Files[0]; string(file.Data) != "hunter2" || !file.Secret {
			t.Errorf("%s: the file is %+v", name, file)
		}
	}
}

func TestSecretsThatCannotBeUsed(t *testing.T) {
	with := func(key, file string, change ...string) fstest.MapFS {
		tree := encryptedTree(t, key, file)
		for name, f := range tree {
			tree[name] = &fstest.MapFile{Data: []byte(strings.NewReplacer(change...).Replace(string(f.Data)))}
		}
		return tree
	}
	const kms = "    kms:\n        - arn: a\n          enc: x\n"
	cut := func(text string) string { // without age's recipients
		before, after, _ := strings.Cut(text, "    age:\n")
		return before + kms + after[strings.Index(after, "    encrypted_regex"):]
	}
	foreign := encryptedTree(t, "a", "encryption.yaml")
	foreign["o/encryption.yaml"].Data = []byte(cut(string(foreign["o/encryption.yaml"].Data)))
	for name, test := range map[string]struct {
		tree fstest.MapFS
		says string
	}{
		"for a cloud's key":         {foreign, `file "o/encryption.yaml" is encrypted for AWS KMS`},
		"in the environment":        {with("a", "tls.key", "image: i,", "image: i, env: [{name: A, valueFrom: {secretKeyRef: {name: s, key: a}}}],"), "spec.containers[0].env[0].valueFrom.secretKeyRef: a static Pod cannot use a Secret"},
		"all in the environment":    {with("a", "tls.key", "image: i,", "image: i, envFrom: [{secretRef: {name: s}}],"), "mount the Secret as a volume and read it from the file"},
		"to pull images":            {with("a", "tls.key", "spec:", "spec:\n  imagePullSecrets: [{name: s}]"), "spec.imagePullSecrets[0]: a static Pod cannot use a Secret"},
		"an environment as a whole": {with("a", "settings.env", "files: [a=", "envs: ["), "comes from an encrypted file under envs"},
		"another name":              {with("a", "tls.key", "secretName: s", "secretName: other"), "Secret kube-system/other not found in the overlay; available: kube-system/s-"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := overlays(t, test.tree, "o"); err == nil || !strings.Contains(err.Error(), test.says) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestSecret_FileWithoutEncryptedValuesIsPlaintext(t *testing.T) {
	tree := encryptedTree(t, "a", "unmatched.env")
	_, err := overlays(t, tree, "o")
	if err == nil || !strings.Contains(err.Error(), `file "o/unmatched.env" is in plaintext`) || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v", err)
	}
	tree["perch.yaml"] = &fstest.MapFile{Data: []byte("{apiVersion: perch/v1alpha1, kind: Fleet, overlays: [{path: o, nodeSelector: {}}], allowPlainSecrets: true}")}
	mustRender(t, tree)
}

func TestSecret_ManifestUnderFilesIsMountedWithAWarning(t *testing.T) {
	for _, file := range []string{"secret.yaml", "secret-whole.yaml"} {
		ms := mustRender(t, encryptedTree(t, "a", file))
		if got, err := decryptVolume(t, ms); err != nil || got["a"] != sopsFixture(t, "plain/"+file) {
			t.Errorf("%s: got %q, %v", file, got, err)
		}
		want := `o/kustomization.yaml line 3: secretGenerator[0].files[0]: "o/` + file + `" is a Secret manifest`
		if got := Problems(ms.Warnings()).Error(); !strings.Contains(got, want) {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
}

// The digests are those that the first release with Secrets computes. Other digests would restart Pods when perch is upgraded.
func TestSecret_DigestsAreStable(t *testing.T) {
	for file, want := range map[string]string{
		"encryption.yaml": "e68e685f3425cbe93e697a0aec2579288a0fea11122f9f579667009905f9ab9c",
		"secret.yaml":     "9c5a5e1f00dcfe429045dd8a4d59f5e214cf5f64362bf8656984141458f6452e",
		"settings.env":    "38317f575b6d05bec471347c7e9cf0f2fe1fbd87c038b37d8520dec33616dabb",
		"settings.ini":    "5ccaea5d602c83d706071f68c244e6fa5c9dc5793e00bcf4a51ea15a75eda3a4",
		"settings.json":   "09a405303ed418a04b2ae2a2521ee17fa125aed12151c4b616bc6769d457702a",
		"tls.key":         "4272ddfc1bda8528b7fdf1c63596cc0c7aad34dd2d406eecf0ed12cf426b4256",
	} {
		if got := mustRender(t, encryptedTree(t, "a", file))[0].Volumes[0].Digest(); got != want {
			t.Errorf("%s: got %s, want %s", file, got, want)
		}
	}
}

func TestSecret_PlaintextCopyInAnnotation(t *testing.T) {
	const lastApplied = "kubectl.kubernetes.io/last-applied-configuration"
	const exposed = `{"apiVersion":"v1","kind":"Secret","stringData":{"token":"hunter2"}}`
	secret := sopsFixture(t, "encrypted/secret.yaml")
	annotate := func(key, value string) string {
		return strings.Replace(secret, "metadata:\n", "metadata:\n    annotations:\n        "+key+": '"+value+"'\n", 1)
	}
	mounted := encryptedTree(t, "a", "secret.yaml")
	mounted["o/secret.yaml"].Data = []byte(annotate(lastApplied, exposed))
	line := strings.Count(secret[:strings.Index(secret, "metadata:\n")], "\n") + 3

	for sentence, test := range map[string]struct {
		tree fstest.MapFS
		file string
	}{
		"kubectl's copy of stringData is refused":  {manifestTree(annotate(lastApplied, exposed), ""), "o/s.yaml"},
		"another tool's copy of data is refused":   {manifestTree(annotate("example.com/original", `{"kind":"Secret","data":{"a":"hunter2="}}`), ""), "o/s.yaml"},
		"a manifest mounted as a file is refused":  {mounted, "o/secret.yaml"},
		"a copy without values is accepted":        {manifestTree(annotate(lastApplied, `{"kind":"Secret","data":{"a":"","b":null}}`), ""), ""},
		"a copy of encrypted values is accepted":   {manifestTree(annotate(lastApplied, `{"kind":"Secret","data":{"a":"ENC[AES256_GCM,data:a,iv:b,tag:c,type:str]"}}`), ""), ""},
		"other JSON with a data field is accepted": {manifestTree(annotate("example.com/settings", `{"data":{"a":"b"}}`), ""), ""},
	} {
		t.Run(sentence, func(t *testing.T) {
			if test.file != "" {
				_, err := overlays(t, test.tree, "o")
				want := fmt.Sprintf("%s line %d: metadata.annotations", test.file, line)
				if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "is in plaintext") || strings.Contains(err.Error(), "hunter2") {
					t.Errorf("got %v\nwant %s", err, want)
				}
				test.tree["perch.yaml"] = &fstest.MapFile{Data: []byte("{apiVersion: perch/v1alpha1, kind: Fleet, overlays: [{path: o, nodeSelector: {}}], allowPlainSecrets: true}")}
			}
			mustRender(t, test.tree)
		})
	}
}
