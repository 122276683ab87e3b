//go:build e2efleet

package hosts

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

const (
	kmsImage = "perch.test/kms:1"
	kmsPod   = `apiVersion: v1
kind: Pod
metadata: {name: kms-%[1]s, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: kms
    image: ` + kmsImage + `
    command: [kmsplugin, --listen=/run/kms/%[1]s/socket, --key=%[1]s]
    volumeMounts: [{name: socket, mountPath: /run/kms/%[1]s}]
  volumes: [{name: socket, hostPath: {path: /run/kms/%[1]s, type: DirectoryOrCreate}}]
`
	encryptionComponent = `apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [%s]
configMapGenerator: [{name: encryption, namespace: kube-system, files: [config.yaml]}]
patches:
- target: {kind: Pod, name: kube-apiserver}
  patch: |
    - {op: add, path: /spec/containers/0/command/-, value: --encryption-provider-config=/etc/encryption/config.yaml}
    - {op: add, path: /spec/containers/0/volumeMounts/-, value: {name: encryption, mountPath: /etc/encryption}}
    - {op: add, path: /spec/containers/0/volumeMounts/-, value: {name: kms, mountPath: /run/kms}}
    - {op: add, path: /spec/volumes/-, value: {name: encryption, configMap: {name: encryption}}}
    - {op: add, path: /spec/volumes/-, value: {name: kms, hostPath: {path: /run/kms, type: DirectoryOrCreate}}}
`
)

// TestKMS_ChangesItsKey follows "KMS plugins" in docs/secrets.md.
func TestKMS_ChangesItsKey(t *testing.T) {
	program := filepath.Join(t.TempDir(), "kmsplugin")
	testutil.In(t, ".", "CGO_ENABLED=0").Script("go build -o " + program + " ../../framework/kmsplugin").Want(0)
	r := newStackedRig(t, 1)
	h := r.ControlPlanes[0]
	r.check(h.ImportImages(t.Context(), node.Image{Name: kmsImage, Program: program, As: "kmsplugin"}))
	r.step("one commit adds a plugin", func() {
		r.pushPlugins("old")
		r.awaitFleet()
		r.createSecret("first")
		r.on(h, "cat /var/lib/etcd/member/wal/*.wal | grep -ac k8s:enc:kms:v2:old:")
	})
	r.step("renewed certificates are loaded", func() {
		r.renewCertificates(h)
		r.awaitOnlySecret("first")
	})
	r.step("another key for that plugin is refused", func() {
		r.inClone("sed -i s/--key=old/--key=other/ encryption/old.yaml; ! perch validate . --since HEAD", 0, "other settings for the KMS plugin")
		r.git.CommitAll("Change the key")
		r.inClone("! perch fleet wait --timeout 2m", 0, "other settings for the KMS plugin")
		r.git.Revert()
	})
	r.step("a second plugin changes the key", func() {
		r.pushPlugins("old", "new")
		r.awaitFleet()
		r.pushPlugins("new", "old")
		r.awaitFleet()
		var secrets corev1.SecretList
		r.check(r.Do(r.t.Context(), http.MethodGet, "/api/v1/secrets", nil, &secrets))
		for _, secret := range secrets.Items {
			r.check(r.Do(r.t.Context(), http.MethodPut, "/api/v1/namespaces/"+secret.Namespace+"/secrets/"+secret.Name, secret, nil))
		}
		r.pushPlugins("new")
		r.awaitFleet()
		r.awaitOnlySecret("first")
		r.on(h, "test ! -e /etc/kubernetes/manifests/kms-old.yaml; perch etcd backup; perch etcd verify", "for each encryption key")
	})
	r.step("an endpoint on lo is not checked from outside", func() {
		r.on(h, "ip address add 192.0.2.99/32 dev lo; echo 192.0.2.99 "+cluster.EndpointName+" > /etc/hosts; perch check || true", "not checked from outside")
		r.inClone("sed -i 's/^spec:/&\\n  terminationGracePeriodSeconds: 2/' encryption/new.yaml; git commit -qam 'Stop the plugin sooner'", 0)
		r.awaitFleet()
		r.on(h, "perch status", "not checked from outside")
	})
}

// pushPlugins makes the named plugins encrypt the Secrets, in that order.
func (r *rig) pushPlugins(names ...string) {
	r.t.Helper()
	var providers, files []string
	for _, name := range names {
		r.git.Write("encryption/"+name+".yaml", fmt.Sprintf(kmsPod, name))
		files = append(files, name+".yaml")
		providers = append(providers, fmt.Sprintf(`{kms: {apiVersion: v2, name: %[1]s, endpoint: "unix:///run/kms/%[1]s/socket"}}`, name))
	}
	r.pushEncryption("secrets", append(providers, "{identity: {}}"), files...)
}

func (r *rig) pushEncryption(resource string, providers []string, pods ...string) {
	r.t.Helper()
	r.git.Write("encryption/kustomization.yaml", fmt.Sprintf(encryptionComponent, strings.Join(pods, ", ")))
	r.git.Write("encryption/config.yaml", "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\n"+
		"resources: [{resources: ["+resource+"], providers: ["+strings.Join(providers, ", ")+"]}]\n")
	r.inClone(`grep -q encryption base/kustomization.yaml || echo 'components: [../encryption]' >> base/kustomization.yaml
git add -A; git commit -qm 'Change the providers'`, 0)
}
