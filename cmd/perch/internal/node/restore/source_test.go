package restore

import (
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/backup/archive"
)

func TestRunner_ComparesOnlyEtcdsCAOnAnEtcdHost(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	dir := t.TempDir()
	check(t, os.WriteFile(dir+"/ca.crt", authority, 0o600))
	newManifest := func(program, flag string) render.Manifest {
		manifest, err := render.Parse(program+".yaml", fmt.Appendf(nil, `apiVersion: v1
kind: Pod
metadata: {name: %[1]s}
spec:
  containers: [{name: %[1]s, image: %[1]s, command: [%[1]s, --%[2]s=/pki/ca.crt], volumeMounts: [{name: pki, mountPath: /pki}]}]
  volumes: [{name: pki, hostPath: {path: %[3]s}}]
`, program, flag, dir))
		check(t, err)
		return manifest
	}
	member, apiServer := newManifest("etcd", "trusted-ca-file"), newManifest("kube-apiserver", "etcd-cafile")
	newBackup := func(etcdCA []byte) *archive.Contents {
		files := []archive.File{{Path: "/manifests/" + apiServer.File, Data: apiServer.Data}, {Path: dir + "/ca.crt", Data: etcdCA}}
		return &archive.Contents{Description: archive.Description{Cluster: "kubernetes", ManifestDir: "/manifests"}, Files: files}
	}
	for name, test := range map[string]struct {
		installed render.Manifests
		contents  *archive.Contents
		isRefused bool
	}{
		"a backup of its API server":         {render.Manifests{member}, newBackup(authority), false},
		"a backup of another etcd's client":  {render.Manifests{member}, newBackup(nil), true},
		"a plain snapshot":                   {render.Manifests{member}, nil, false},
		"a stacked node compares its backup": {render.Manifests{member, apiServer}, newBackup(authority), true},
		"a stacked node compares a snapshot": {render.Manifests{member, apiServer}, nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := &Runner{machine: Machine{Backups: &backup.Manager{}}}
			err := r.checkCA(&plan{manifests: test.installed, source: backup.Unpacked{Contents: test.contents}}, []string{"kubernetes"})
			if (err != nil) != test.isRefused {
				t.Errorf("checkCA() = %v, want a refusal: %t", err, test.isRefused)
			}
		})
	}
}
