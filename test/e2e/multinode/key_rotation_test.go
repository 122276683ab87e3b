//go:build e2efleet

package multinode

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/test/framework/built"
)

const secretsPath = "/api/v1/namespaces/default/secrets"

// copyAgeKey returns the path of a private copy of the nodes' age key.
func copyAgeKey(t *testing.T) string {
	t.Helper()
	key, err := os.ReadFile("../../../internal/sops/testdata/keys/age.txt")
	file := filepath.Join(t.TempDir(), "age.txt")
	if err := errors.Join(err, os.WriteFile(file, key, 0o600)); err != nil {
		t.Fatal(err)
	}
	return file
}

// TestKeyRotation_OnThreeNodes changes the keys by hand, also in ways that no node may apply.
func TestKeyRotation_OnThreeNodes(t *testing.T) {
	blocks := readAdoptionCommands(t)
	ctx := limit(t, 40*time.Minute)
	a := newAdoption(ctx, t)
	a.runOnLaptop(ctx, ".", blocks[0])
	for _, m := range a.Nodes {
		a.runOnNode(ctx, m, "install -m 600 "+copyAgeKey(t)+" /etc/perch/age.txt\n"+
			"printf '%s\\n' 'apiVersion: perch/v1alpha1' 'kind: AgentConfiguration' 'secrets: {identities: [/etc/perch/age.txt]}' 'health: {soak: 3s}' \\\n"+
			"  'source: {schedule: \"@every 5s\"}' > /etc/perch/perch.yaml")
		a.runOnNode(ctx, m, blocks[1], "No Pod was restarted.")
	}
	a.awaitCommit(ctx, a.readHead(), time.Minute)
	a.addEncryptionComponent(ctx, t)

	a.run("encryption is not enabled in one commit", func(t *testing.T) {
		a.commitKeys(ctx, t, "", "old", "identity")
		a.wantNoNodeToChange(ctx, t, "it would store secrets with the secretbox key old")
	})
	a.run("encryption is enabled in two commits", func(t *testing.T) {
		a.commitKeys(ctx, t, "", "identity", "old")
		a.commitKeys(ctx, t, "Barrier: true", "old", "identity")
		a.rollOutKeys(ctx, t, http.MethodPost, secretsPath, "old")
	})
	a.run("a rotation in one commit changes no node", func(t *testing.T) {
		a.commitKeys(ctx, t, "", "new", "old", "identity")
		a.wantNoNodeToChange(ctx, t, "it would store secrets with the secretbox key new")
		a.commitKeys(ctx, t, "", "new", "identity")
		a.wantNoNodeToChange(ctx, t, "it would store secrets with the secretbox key new")
	})
	a.run("the key is rotated in three commits", func(t *testing.T) {
		a.commitKeys(ctx, t, "", "old", "new", "identity")
		a.commitKeys(ctx, t, "Barrier: true", "new", "old", "identity")
		a.rollOutKeys(ctx, t, http.MethodPut, secretsPath+"/canary", "new")
		a.commitKeys(ctx, t, "Barrier: true", "new", "identity")
		a.rollOutKeys(ctx, t, http.MethodPut, secretsPath+"/canary", "new")
	})
}

// addEncryptionComponent adds the example to every overlay, and makes the API servers shut down quickly.
func (a *adoption) addEncryptionComponent(ctx context.Context, t *testing.T) {
	if err := os.CopyFS(filepath.Join(a.laptop, "fleet/encryption"), os.DirFS("../../../examples/secrets/encryption-at-rest")); err != nil {
		t.Fatal(err)
	}
	a.runOnLaptop(ctx, "fleet", "echo 'components: [../encryption]' >> base/kustomization.yaml\n"+
		`sed -i 's/^    - kube-apiserver$/&\n    - --shutdown-watch-termination-grace-period=2s/' base/kube-apiserver.yaml`)
}

// commitKeys commits an encryption configuration with the given keys, of which the first one encrypts.
func (a *adoption) commitKeys(ctx context.Context, t *testing.T, trailer string, names ...string) {
	t.Helper()
	config := "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources:\n- resources: [secrets]\n  providers:\n"
	for _, name := range names {
		if name == "identity" {
			config += "  - identity: {}\n"
		} else {
			config += fmt.Sprintf("  - secretbox: {keys: [{name: %s, secret: %s}]}\n", name, base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%-32s", name)))
		}
	}
	if err := os.WriteFile(filepath.Join(a.laptop, "fleet/encryption/encryption.sops.yaml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	identities, err := sops.ReadIdentities([]string{copyAgeKey(t)})
	if err != nil {
		t.Fatal(err)
	}
	program, err := built.Sops()
	if err != nil {
		t.Fatal(err)
	}
	a.runOnLaptop(ctx, "fleet", fmt.Sprintf("%s encrypt --in-place --encrypted-regex '^secret$' --age %s encryption/encryption.sops.yaml\ngit add -A; git commit -qm 'Use the keys %s' -m '%s'",
		program, identities[0].Recipient, strings.Join(names, ", "), trailer))
}

// wantNoNodeToChange pushes, and checks that every node waits for the given reason.
func (a *adoption) wantNoNodeToChange(ctx context.Context, t *testing.T, reason string) {
	t.Helper()
	before := a.describeContainers(ctx)
	a.runOnLaptop(ctx, "fleet", pushCommand)
	for _, m := range a.Nodes {
		a.runOnNode(ctx, m, "perch sync > /dev/null")
		a.await(2*time.Minute, m.Name+" waits for the other API servers", func() bool {
			status, _ := a.tryOnNode(ctx, m, "perch status -o json") // A waiting node has an exit code of its own.
			return strings.Contains(status, "commit "+a.readHead()[:12]+" is waiting because "+reason)
		})
	}
	a.runOnNode(ctx, a.Nodes[0], "perch status || true")
	if after := a.describeContainers(ctx); after != before {
		t.Errorf("containers have restarted:\n%s\nbecame\n%s", before, after)
	}
}

// rollOutKeys pushes and waits for all nodes. It then writes a Secret, which must be stored with the given key.
func (a *adoption) rollOutKeys(ctx context.Context, t *testing.T, method, path, key string) {
	t.Helper()
	a.runOnLaptop(ctx, "fleet", pushCommand)
	a.awaitCommit(ctx, a.readHead(), 15*time.Minute)
	secret := map[string]any{"metadata": map[string]string{"name": "canary"}, "stringData": map[string]string{"password": "hunter2"}}
	if err := a.Do(ctx, method, path, secret, nil); err != nil {
		t.Fatal(err)
	}
	for _, m := range a.Nodes {
		stored, err := m.EtcdGet(ctx, "/registry/secrets/default/canary")
		if err != nil || !bytes.HasPrefix(stored, []byte("k8s:enc:secretbox:v1:"+key+":")) {
			t.Errorf("etcd on %s has the Secret as %.40q, %v; want the key %s", m.Name, stored, err, key)
		}
		var found struct{ Data map[string][]byte }
		if err := m.APIGet(ctx, secretsPath+"/canary", &found); err != nil || string(found.Data["password"]) != "hunter2" {
			t.Errorf("the API server of %s returns %q, %v", m.Name, found.Data, err)
		}
	}
}
