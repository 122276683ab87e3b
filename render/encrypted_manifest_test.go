package render

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/render/configmap"
)

// sopsFixture returns a file of internal/sops/testdata, which the real sops has written.
func sopsFixture(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../internal/sops/testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// manifestTree returns an overlay whose Pod mounts the Secret s, with more lines in its kustomization and a manifest in s.yaml.
func manifestTree(manifest, kustomization string, files ...string) fstest.MapFS {
	tree := treeOf("-- o/kustomization.yaml --\nnamespace: kube-system\nresources: [p.yaml, s.yaml]\n" + kustomization + "\n" + secretPod + strings.Join(files, ""))
	tree["o/s.yaml"] = &fstest.MapFile{Data: []byte(manifest)}
	return tree
}

func mustRender(t *testing.T, tree fstest.MapFS) Manifests {
	t.Helper()
	ms, err := overlays(t, tree, "o")
	if err != nil {
		t.Fatal(err)
	}
	return ms
}

// decryptVolume stores, loads and decrypts the first volume as a node does, and returns its files by path.
func decryptVolume(t *testing.T, ms Manifests) (map[string]string, error) {
	t.Helper()
	keyFile := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(keyFile, []byte(sopsFixture(t, "keys/age.txt")), 0o600); err != nil {
		t.Fatal(err)
	}
	identities, err := sops.ReadIdentities([]string{keyFile})
	if err != nil {
		t.Fatal(err)
	}
	volume, err := configmap.Decode(ms[0].Volumes[0].Digest(), ms[0].Volumes[0].Encode())
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for _, file := range volume.Files {
		if file.Encrypted != nil {
			if file.Data, err = file.Encrypted.Decrypt(identities); err != nil {
				return nil, err
			}
		}
		files[file.Path] = string(file.Data)
	}
	return files, nil
}

func TestEncryptedManifest_MountsEachKey(t *testing.T) {
	fixture := func(name string) string { return sopsFixture(t, "encrypted/"+name) }
	secret := fixture("secret.yaml")
	all := map[string]string{"blob": "\x00\x01\xff\x00", "token": "hunter2", "tls.key": "one\ntwo\n", "empty": ""}
	token := map[string]string{"token": "hunter2"}
	const emptySecret = "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\n"
	for name, test := range map[string]struct {
		tree fstest.MapFS
		want map[string]string
	}{
		"in another namespace":     {manifestTree(secret, ""), all},
		"with a prefix and labels": {manifestTree(secret, "namePrefix: x-\nlabels: [{pairs: {a: b}}]\ncommonAnnotations: {a: b}"), all},
		"with CRLF and a BOM":      {manifestTree("\ufeff"+strings.ReplaceAll(secret, "\n", "\r\n"), ""), all},
		"after a document marker":  {manifestTree("---\n"+secret, ""), all},
		"in JSON":                  {manifestTree(fixture("secret.json"), ""), token},
		"with an encrypted type":   {manifestTree(fixture("secret-typed.yaml"), ""), token},
		"of a Docker type":         {manifestTree(fixture("secret-docker.yaml"), ""), map[string]string{".dockerconfigjson": `{"auths": {}}`}},
		"among other documents":    {treeOf("-- o/kustomization.yaml --\nnamespace: kube-system\nresources: [all.yaml]\n-- o/all.yaml --\n" + fixture("secrets-and-pod.yaml")), token},
		"as a patch":               {manifestTree(emptySecret, "patches: [{path: patch.yaml}]", "-- o/patch.yaml --\n"+fixture("secret-typed.yaml")), token},
		"with a key renamed by a patch": {manifestTree(fixture("secret.json"), "patches: [{target: {kind: Secret}, patch: '- {op: move, from: /stringData/token, path: /stringData/moved}'}]"),
			map[string]string{"moved": "hunter2"}},
		"merged with a generator": {manifestTree(fixture("secret.json"), "secretGenerator: [{name: s, behavior: merge, files: [key]}]", "-- o/key --\n"+fixture("tls.key")),
			map[string]string{"token": "hunter2", "key": sopsFixture(t, "plain/tls.key")}},
	} {
		for _, where := range []string{"in this process", "in a child process"} {
			t.Run(name+", "+where, func(t *testing.T) {
				if where == "in a child process" {
					inItsOwnProcess(t)
				}
				ms := mustRender(t, test.tree)
				if got, err := decryptVolume(t, ms); err != nil || !maps.Equal(got, test.want) {
					t.Errorf("got %q, %v; want %q", got, err, test.want)
				}
				if warnings := ms.Warnings(); len(warnings) > 0 {
					t.Errorf("got the warnings %v", warnings)
				}
			})
		}
	}
}

func TestEncryptedManifest_LeavesPodsInItsFileUnchanged(t *testing.T) {
	const kustomization = "-- perch.yaml --\n{apiVersion: perch/v1alpha1, kind: Fleet, overlays: [{path: o, nodeSelector: {}}], allowPlainSecrets: true}\n" +
		"-- o/kustomization.yaml --\nnamespace: kube-system\nresources: [all.yaml]\n-- o/all.yaml --\n"
	got := mustRender(t, treeOf(kustomization+sopsFixture(t, "encrypted/secrets-and-pod.yaml")))[0].Source
	plain := strings.Replace(sopsFixture(t, "plain/secrets-and-pod.yaml"), "{}\n", "", 1)
	if want := mustRender(t, treeOf(kustomization+plain))[0].Source; string(got) != string(want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestEncryptedManifest_DigestIgnoresRecipientsAndFileName(t *testing.T) {
	secret := sopsFixture(t, "encrypted/secret.yaml")
	first, last := strings.Index(secret, "        - enc:"), strings.LastIndex(secret, "        - enc:")
	if first == last {
		t.Fatal("the fixture has one recipient")
	}
	moved := treeOf("-- o/kustomization.yaml --\nnamespace: kube-system\nresources: [p.yaml, moved.yaml]\n" + secretPod + "-- o/moved.yaml --\n" + secret[:first] + secret[last:])
	if got, want := mustRender(t, moved).Digest(), mustRender(t, manifestTree(secret, "")).Digest(); got != want {
		t.Errorf("got the digest %s, want %s", got, want)
	}
}

func TestEncryptedManifest_TamperingIsDetected(t *testing.T) {
	secret := sopsFixture(t, "encrypted/secret.yaml")
	original := mustRender(t, manifestTree(secret, "")).Digest()
	for name, tampered := range map[string]string{
		"a namespace that kustomize overrides": strings.Replace(secret, "namespace: default", "namespace: other", 1),
		"a renamed key":                        strings.Replace(secret, "tls.key:", "tls.crt:", 1),
		"a removed key":                        strings.Replace(secret, "    tls.key:", "    # tls.key:", 1),
		"an added label":                       strings.Replace(secret, "metadata:\n", "metadata:\n    labels: {a: b}\n", 1),
	} {
		t.Run(name, func(t *testing.T) {
			ms := mustRender(t, manifestTree(tampered, ""))
			if ms.Digest() == original {
				t.Error("the digest is unchanged, so a node would not verify the file")
			}
			if _, err := decryptVolume(t, ms); err == nil || !strings.Contains(err.Error(), "was modified after encryption") {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestEncryptedManifest_InvalidBase64IsNotShown(t *testing.T) {
	_, err := decryptVolume(t, mustRender(t, manifestTree(sopsFixture(t, "encrypted/secret-not-base64.yaml"), "")))
	if err == nil || !strings.Contains(err.Error(), `file "o/s.yaml" has a value at data[token] that is not base64`) || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v", err)
	}
}

func TestEncryptedManifest_Refusals(t *testing.T) {
	fixture := func(name string) string { return sopsFixture(t, "encrypted/"+name) }
	secret := fixture("secret.yaml")
	copyTo := func(source, kind, field string) string {
		return "replacements: [{source: {kind: Secret, name: s, fieldPath: " + source + "}, targets: [{select: {kind: " + kind + "}, fieldPaths: [" + field + "], options: {create: true}}]}]\n"
	}
	const mountConfigMap = "configMapGenerator: [{name: c, literals: [a=b]}]\n" +
		"patches: [{target: {kind: Pod}, patch: '- {op: add, path: /spec/volumes/-, value: {name: c, configMap: {name: c}}}'}]\n"
	for name, test := range map[string]struct {
		tree fstest.MapFS
		want string
	}{
		"an encrypted kind":          {manifestTree(fixture("secret-whole.yaml"), ""), "o/s.yaml line 1: apiVersion: is encrypted with sops, but cannot be decrypted during rendering"},
		"no manifest":                {manifestTree(fixture("tls.key"), ""), "o/s.yaml line 1: is encrypted with sops and has no readable kind"},
		"an encrypted ConfigMap":     {manifestTree(fixture("configmap.yaml"), ""), "o/s.yaml line 6: data.token: is encrypted with sops, but perch decrypts only Secrets"},
		"a number":                   {manifestTree(fixture("secret-number.yaml"), ""), "o/s.yaml line 6: stringData[pin]: must be a string"},
		"a value outside the rule":   {manifestTree(fixture("secret-partly.yaml"), ""), `o/s.yaml line 11: stringData[token]: Secret kube-system/s: "token" is in plaintext`},
		"a value added by hand":      {manifestTree(strings.Replace(secret, "stringData:\n", "stringData:\n    new: hunter2\n", 1), ""), `has a value at "stringData.new" that is not encrypted`},
		"a value added by a patch":   {manifestTree(secret, "patches: [{target: {kind: Secret}, patch: '- {op: add, path: /stringData/new, value: hunter2}'}]"), `"new" is in plaintext`},
		"concatenated files":         {manifestTree(secret+"---\n"+strings.Replace(fixture("secret-typed.yaml"), "name: s", "name: t", 1), ""), "was not encrypted together with the first one"},
		"no age recipient":           {manifestTree(strings.Replace(secret, "    age:", "    kms:", 1), ""), `file "o/s.yaml" is encrypted for AWS KMS`},
		"in a List":                  {manifestTree("apiVersion: v1\nkind: List\nitems:\n- "+strings.ReplaceAll(secret, "\n", "\n  "), ""), "move the encrypted Secret to a separate file"},
		"stringData copied to a Pod": {manifestTree(secret, copyTo("stringData.token", "Pod", "spec.containers.0.workingDir")), "spec.containers[0].workingDir: is copied from an encrypted value"},
		"data copied to a Pod":       {manifestTree(secret, copyTo("data.blob", "Pod", "spec.containers.0.workingDir")), "spec.containers[0].workingDir: is copied from an encrypted value"},
		"copied to a ConfigMap":      {manifestTree(secret, mountConfigMap+copyTo("stringData.token", "ConfigMap", "data.a")), "is copied from an encrypted value"},
		"data copied to stringData":  {manifestTree(secret, copyTo("data.blob", "Secret", "stringData.copy")), "is copied from an encrypted value"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := overlays(t, test.tree, "o")
			if err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("got %v\nwant %s", err, test.want)
			}
		})
	}
}

func TestEncryptedManifest_MayBeUnusableIfNotRendered(t *testing.T) {
	forCloud := strings.Replace(sopsFixture(t, "encrypted/secret.yaml"), "    age:", "    kms:", 1)
	tree := manifestTree(forCloud, "patches: [{patch: '{apiVersion: v1, kind: Secret, metadata: {name: s, namespace: default}, $patch: delete}'}]")
	tree["o/p.yaml"].Data = []byte(pod("p"))
	mustRender(t, tree)
}
