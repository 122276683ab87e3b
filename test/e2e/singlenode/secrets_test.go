//go:build e2e

package singlenode

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/node"
)

// An API server that encrypts Secrets in etcd by keys that come from Git, encrypted by the real sops.
func TestEncryptionAtRest(t *testing.T) {
	t.Parallel()
	r := controlPlane(t, node.Options{Name: "secrets-1"}, "deadline: 2m, soak: 3s")
	volumes, err := r.n.MountVolumes(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	key, err := os.ReadFile("../../../internal/sops/testdata/keys/age.txt")
	if err == nil {
		err = os.WriteFile(r.ageKey(), key, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	r.reconfigure("state: {", fmt.Sprintf("secrets: {identities: [%q]}\nstate: {", r.ageKey()))
	r.sub("Bootstrap", (*rig).bootstrap)
	r.sub("EncryptionComesByPush", encryptionComesByPush)
	r.sub("AKeyIsRotatedByTwoPushes", aKeyIsRotatedByTwoPushes)
	r.sub("ABrokenConfigurationIsRolledBack", aBrokenConfigurationIsRolledBack)
	r.sub("AKeyThatHasServedOutlastsARollback", keepKeyThatHasServed)
	r.sub("NothingElseIsInPlainText", func(r *rig) { nothingElseIsInPlainText(r, volumes) })
}

func (r *rig) ageKey() string { return filepath.Join(r.n.Dir, "age.txt") }

const encryptionFolder = "components/encryption-at-rest"

// encryptionKeys are 32 bytes long, as secretbox wants them.
var encryptionKeys = map[string]string{"first": "hunter2-first-key-of-32-bytes-00", "second": "hunter2-second-key-of-32-bytes-0", "third": "hunter2-third-key-of-32-bytes-00", "broken": "hunter2-short"}

// encryptBy writes the configuration with these keys, of which the first one encrypts, as the repository has it.
func (r *rig) encryptBy(names ...string) {
	r.Helper()
	var keys []string
	for _, name := range names {
		keys = append(keys, fmt.Sprintf("{name: %s, secret: %s}", name, base64.StdEncoding.EncodeToString([]byte(encryptionKeys[name]))))
	}
	r.putEncrypted(filepath.Join(encryptionFolder, "encryption.sops.yaml"), "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources:\n- resources: [secrets]\n  providers:\n  - secretbox: {keys: ["+
		strings.Join(keys, ", ")+"]}\n  - identity: {}\n")
}

// putEncrypted writes a YAML file to the repository, and encrypts its secret and endpoint fields for the node.
func (r *rig) putEncrypted(file, plaintext string) {
	r.Helper()
	r.put(file, plaintext)
	identities, err := sops.ReadIdentities([]string{r.ageKey()})
	if err != nil {
		r.Fatal(err)
	}
	program, err := built.Sops()
	if err != nil {
		r.Fatal(err)
	}
	testutil.Isolated(r, r.git.Dir, "HOME="+r.n.Dir).Run(program, "encrypt", "--in-place", "--encrypted-regex", "^(secret|endpoint)$", "--age", identities[0].Recipient, file).Want(0)
}

// create writes a Secret by the API server, and wants etcd to have it encrypted by a key.
func (r *rig) create(name, key string) {
	r.Helper()
	err := r.n.APICreate(r.Context(), "/api/v1/namespaces/default/secrets", map[string]any{"apiVersion": "v1", "kind": "Secret",
		"metadata": map[string]any{"name": name}, "stringData": map[string]string{"password": "hunter2"}})
	if err != nil {
		r.Fatal(err)
	}
	stored, err := r.n.EtcdGet(r.Context(), "/registry/secrets/default/"+name)
	if err != nil || !bytes.HasPrefix(stored, []byte("k8s:enc:secretbox:v1:"+key+":")) || bytes.Contains(stored, []byte("hunter2")) {
		r.Errorf("etcd has the Secret as %.60q, %v", stored, err)
	}
}

// reads wants the API server to know what it has encrypted before.
func (r *rig) reads(names ...string) {
	r.Helper()
	for _, name := range names {
		var found struct{ Data map[string][]byte }
		if err := r.n.APIGet(r.Context(), "/api/v1/namespaces/default/secrets/"+name, &found); err != nil || string(found.Data["password"]) != "hunter2" {
			r.Errorf("Secret %s has %q, %v", name, found.Data, err)
		}
	}
}

func (r *rig) confirms(subject string) {
	r.Helper()
	commit := r.pushed(subject)
	r.until(5*time.Minute, subject+" is confirmed", func() bool { return r.confirmed(commit) })
	r.apiServerIsBack()
}

func encryptionComesByPush(r *rig) {
	if err := os.CopyFS(filepath.Join(r.git.Dir, encryptionFolder), os.DirFS("../../../examples/secrets/encryption-at-rest")); err != nil {
		r.Fatal(err)
	}
	r.encryptBy("first")
	r.edit(overlayFile, "patches:\n", "components:\n- ../../"+encryptionFolder+"\npatches:\n")
	before := r.uidsByPod()
	r.start()
	r.confirms("encryption at rest")
	r.onlyChanged(before, "kube-apiserver")
	r.create("one", "first")
}

func aKeyIsRotatedByTwoPushes(r *rig) {
	r.start()
	r.encryptBy("first", "second")
	r.confirms("a second key that every API server can read")
	r.create("two", "first")
	r.encryptBy("second", "first")
	r.confirms("the second key encrypts")
	r.create("three", "second")
	r.reads("one", "two", "three")
}

func aBrokenConfigurationIsRolledBack(r *rig) {
	r.reconfigure("health: {", "health: {rehearse: false, ") // The rehearsal would refuse the configuration.
	r.start()
	r.encryptBy("broken", "second", "first")
	commit := r.pushed("a key that is too short")
	r.awaitRollback(5*time.Minute, commit)
	r.apiServerIsBack()
	r.reads("one", "two", "three")
	r.create("four", "second")
	r.git.Revert()
	r.until(time.Minute, "the revert is noted", func() bool { return r.status().LastSync.Outcome == "Unchanged" })
}

// keepKeyThatHasServed pushes a new key together with a scheduler that does not start.
func keepKeyThatHasServed(r *rig) {
	r.start()
	r.encryptBy("third", "second", "first")
	r.addFlag("base/kube-scheduler.yaml", "--leader-elect=true", "--no-such-flag")
	commit := r.pushed("a third key and a broken scheduler")
	r.until(5*time.Minute, "the new API server has been ready", func() bool {
		change := r.status().InFlight
		return change != nil && change.ServedDigest != ""
	})
	r.create("five", "third")
	r.awaitRollback(5*time.Minute, commit)
	r.apiServerIsBack()
	r.reads("one", "three", "five")
	r.create("six", "third")
}

// nothingElseIsInPlainText searches what perch has written. An encryption key is written in base64 in its file.
func nothingElseIsInPlainText(r *rig, volumes string) {
	if _, err := os.Lstat(filepath.Join(volumes, "rehearsal")); !os.IsNotExist(err) {
		r.Errorf("the volumes of a rehearsal still exist: %v", err)
	}
	mounted := 0
	for _, folder := range []string{r.state, r.n.ManifestDir, volumes} {
		err := filepath.WalkDir(folder, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.Type().IsRegular() {
				return err
			}
			text, err := os.ReadFile(path)
			if !bytes.Contains(text, []byte("hunter2")) && !bytes.Contains(text, []byte("aHVudGVyMi1")) {
				return err
			}
			if filepath.Dir(filepath.Dir(path)) == volumes {
				mounted++
			} else {
				r.Errorf("%s holds a key", path)
			}
			return err
		})
		if err != nil {
			r.Error(err)
		}
	}
	if mounted < 3 {
		r.Errorf("only %d files that the API server has mounted hold one", mounted)
	}
}
