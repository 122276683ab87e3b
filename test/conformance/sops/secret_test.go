//go:build e2e

package sops

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/render"
)

func TestSecretManifest_FollowsSopsCommands(t *testing.T) {
	r := newRig(t)
	r.dir = t.TempDir()
	r.write(filepath.Join(r.dir, "kustomization.yaml"), []byte("namespace: kube-system\nresources: [pod.yaml, secret.yaml]\n"))
	r.write(filepath.Join(r.dir, "pod.yaml"), []byte(`apiVersion: v1
kind: Pod
metadata: {name: p}
spec:
  containers: [{name: p, image: i, volumeMounts: [{name: s, mountPath: /s}]}]
  volumes: [{name: s, secret: {secretName: s, items: [{key: token, path: token}]}}]
`))
	// mount returns the digest of the revision, and the token as a node with a key decrypts it.
	mount := func(key string) (digest, token string) {
		t.Helper()
		manifests, err := render.Overlays(t.Context(), os.DirFS(r.dir), []string{"."}, "cp-1")
		if err != nil {
			t.Fatal(err)
		}
		content, err := manifests[0].Volumes[0].Files[0].Encrypted.Decrypt(r.identities[key])
		if err != nil {
			t.Fatal(err)
		}
		return manifests.Digest(), string(content)
	}

	r.create("secret.yaml", secretManifest, fluxRule)
	first, token := mount("ssh_ed25519")
	if token != "hunter2" {
		t.Errorf("the token is %q", token)
	}

	r.rule(fluxRule, "age.txt", "other.txt")
	r.sops("updatekeys", "--yes", "secret.yaml")
	if digest, token := mount("other.txt"); digest != first || token != "hunter2" {
		t.Errorf("after updatekeys, the digest is %s instead of %s, and the token is %q", digest, first, token)
	}

	r.sops("edit", "secret.yaml")
	if digest, token := mount("other.txt"); digest == first || token != "hunter3" {
		t.Errorf("after an edit, the digest is %s (before: %s), and the token is %q", digest, first, token)
	}
}

func TestDocs_RotationCommand(t *testing.T) {
	r := newRig(t)
	r.dir = t.TempDir()
	command := manual.Blocks(t, "docs/secrets.md", "Rotate a node's key", "sh")[0]
	if err := os.Mkdir(filepath.Join(r.dir, "an overlay"), 0o700); err != nil {
		t.Fatal(err)
	}
	files := []string{"a.sops.yaml", "an overlay/secret.yaml", "an overlay/b.sops.env", "c.json", "d.ini", "tls.key"}
	for i, text := range []string{"a: b\n", secretManifest, "A=b\n", `{"a": "b"}`, "[a]\nb = c\n", "key\n"} {
		r.create(files[i], text, "")
	}
	r.write(filepath.Join(r.dir, "README.md"), []byte("Encrypted values look like ENC[AES256_GCM,data:…].\n"))
	r.rule("", "age.txt", "other.txt")

	r.run("bash", "-c", "set -eo pipefail; git init -q; git add -A; "+command)

	for _, file := range files {
		r.same(file, "other.txt")
	}
}
