package explain

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

func TestOfASecretOnlyThatItChangesIsShown(t *testing.T) {
	mounts := func(file configmap.File) *render.Manifest {
		file.Path, file.Secret = "password", true
		folder := configmap.Directory{Files: []configmap.File{file}}
		m, err := render.Parse("a.yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec:\n  containers: [{name: a, image: a}]\n  volumes: [{name: v, hostPath: {path: "+folder.Path()+"}}]\n"))
		if err != nil {
			t.Fatal(err)
		}
		m.Volumes = []configmap.Directory{folder}
		return &m
	}
	for name, ends := range map[string][2]*render.Manifest{
		"in plain text": {mounts(configmap.File{Data: []byte("hunter2")}), mounts(configmap.File{Data: []byte("hunter3")})},
		"encrypted": {mounts(configmap.File{Encrypted: &configmap.EncryptedFile{Digest: strings.Repeat("a", 64), Text: []byte("hunter2")}}),
			mounts(configmap.File{Encrypted: &configmap.EncryptedFile{Digest: strings.Repeat("b", 64), Text: []byte("hunter3")}})},
	} {
		e := DescribeChange(manifestdir.Change{Action: manifestdir.Replace, File: "a.yaml", Old: ends[0], New: ends[1]})
		if e.Reason != "changed: file v/password" || strings.Contains(e.Diff, "hunter") || strings.Count(e.Diff, "with digest") != 2 {
			t.Errorf("%s: %s\n%s", name, e.Reason, e.Diff)
		}
	}
}
