package edits_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/rollout/edits"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// newManifest returns a Pod that mounts dir at /host. The command starts with the image, which has the name of its program.
func newManifest(t *testing.T, dir, command, suffix string) render.Manifest {
	t.Helper()
	image, flags, _ := strings.Cut(command, " ")
	program, _, _ := strings.Cut(image, ":")
	manifest, err := render.Parse("pod.yaml", fmt.Appendf(nil, `apiVersion: v1
kind: Pod
metadata: {name: %[1]s, namespace: kube-system, labels: {tier: control-plane}}
spec:
  containers: [{name: main, image: %[2]q, command: [%[1]s, %[3]s], volumeMounts: [{name: host, mountPath: /host}]}]
  volumes: [{name: host, hostPath: {path: %[4]q}}]
%[5]s`, program, image, strings.ReplaceAll(flags, " ", ", "), dir, suffix))
	if err != nil {
		t.Fatal(err)
	}
	return manifest
}

func TestKeeper_KeepsOnlySafeEditsOfABrokenPod(t *testing.T) {
	const (
		etcd   = "etcd:3.6.5 --data-dir=/host/data"
		server = "kube-apiserver:v1.37.2 --encryption-provider-config=/host/"
		key    = "{secretbox: {keys: [{name: a, secret: MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=}]}}"
	)
	dir := t.TempDir()
	for name, providers := range map[string]string{"key": key, "both": key + ", {identity: {}}", "identity": "{identity: {}}"} {
		text := "{apiVersion: apiserver.config.k8s.io/v1, kind: EncryptionConfiguration, resources: [{resources: [secrets], providers: [" + providers + "]}]}"
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		confirmed, edit, suffix string
		isKept                  bool
	}{
		"a flag of etcd":                      {confirmed: etcd, edit: etcd + " --log-level=debug", isKept: true},
		"a new etcd cluster":                  {confirmed: etcd, edit: etcd + " --force-new-cluster"},
		"other data":                          {confirmed: etcd, edit: etcd + ".old"},
		"another version":                     {confirmed: etcd, edit: strings.Replace(etcd, "3.6.5", "3.6.6", 1)},
		"another Pod":                         {confirmed: "proxy:1 --a", edit: "other:1 --a"},
		"kubeadm's manifest":                  {confirmed: etcd, edit: etcd + " --log-level=debug", suffix: "status: {}\n"},
		"a configuration with more keys":      {confirmed: server + "key", edit: server + "both", isKept: true},
		"a configuration without the key":     {confirmed: server + "key", edit: server + "identity"},
		"no configuration":                    {confirmed: server + "key", edit: "kube-apiserver:v1.37.2 --v=2"},
		"a configuration for one that's gone": {confirmed: server + "gone", edit: server + "identity", isKept: true},
	} {
		t.Run(name, func(t *testing.T) {
			store, err := state.Open(t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			defer store.Close() //nolint:errcheck // The test has ended.
			keeper := edits.NewKeeper(store, volumes.New(t.TempDir()), logrus.New())
			confirmed := newManifest(t, dir, c.confirmed, "")
			confirmed.Stamp.Digest = confirmed.Digest
			keeper.RecordHealth(confirmed, edits.Health{IsBroken: true}, func() bool { return true })
			if reason := keeper.FindReason(confirmed, newManifest(t, dir, c.edit, c.suffix)); (reason != "") != c.isKept {
				t.Errorf("the reason is %q; want the edit kept: %t", reason, c.isKept)
			}
		})
	}
}

func TestIsEquivalent_IgnoresOnlyTheOrderOfDistinctFlags(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want bool
	}{
		{"--a=x --b=z", "--b=z --a=x", true},
		{"--a=x --b=z --a=w", "--b=z --a=x --a=w", true},
		{"--a=x --a=w", "--a=w --a=x", false},
		{"--a x --b z", "--a z --b x", false},
		{"--a=x run --b=z", "--b=z run --a=x", false},
	} {
		if got := edits.IsEquivalent(newManifest(t, "/srv", "proxy:1 "+c.a, ""), newManifest(t, "/srv", "proxy:1 "+c.b, "")); got != c.want {
			t.Errorf("IsEquivalent(%q, %q) = %t", c.a, c.b, got)
		}
	}
}
