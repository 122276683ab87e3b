package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/state"
)

// kmsNode has an API server that may use the plugin in the Pod "plugin". An image tagged "bad" never becomes healthy.
type kmsNode struct {
	*machine
	configDir string
	kmsErr    error
	// written lists the Pods in the order of their first health checks.
	written []string
}

func newKMSNode(t *testing.T) *kmsNode {
	n := &kmsNode{machine: newMachine(t), configDir: t.TempDir()}
	const config = `{apiVersion: apiserver.config.k8s.io/v1, kind: EncryptionConfiguration,
  resources: [{resources: [secrets], providers: [{kms: {apiVersion: v2, name: a, endpoint: "unix:///kms/socket"}}, {identity: {}}]}]}`
	if err := os.WriteFile(filepath.Join(n.configDir, "config.yaml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	n.Dependencies.Prober = kmsProber{node: n}
	n.rebuild()
	n.judge = func(ctx context.Context, want health.DesiredState) error {
		for _, m := range want.Running {
			if !slices.Contains(n.written, m.Name) {
				n.written = append(n.written, m.Name)
			}
		}
		return unhealthyWith("kube-apiserver:bad")(ctx, want)
	}
	return n
}

type kmsProber struct {
	clusterchecks.NoProber
	node *kmsNode
}

func (p kmsProber) CheckKMS(_ context.Context, installed render.Manifests) error {
	if image(*installed.Of("kube-apiserver.yaml")) == "kube-apiserver:bad" {
		return errors.New("connection refused")
	}
	return p.node.kmsErr
}

// newRevision returns the API server, its plugin, and a Pod that mounts the directory above the socket's. edits holds pairs of
// an old and a new text.
func (n *kmsNode) newRevision(edits ...string) state.Revision {
	r := revision(fmt.Sprintf("%x", crc32.ChecksumIEEE(fmt.Append(nil, edits))))
	r.ContentID = r.Commit
	for _, p := range [][3]string{
		{"collector", "--level=1", filepath.Dir(n.configDir)},
		{"kube-apiserver", "--encryption-provider-config=/kms/config.yaml", n.configDir},
		{"plugin", "--key=1", n.configDir},
	} {
		text := pod(p[0], p[0]+":one") + fmt.Sprintf("    command: [%s, %s]\n    volumeMounts: [{name: kms, mountPath: /kms}]\n  volumes: [{name: kms, hostPath: {path: %q}}]\n", p[0], p[1], p[2])
		manifest, err := render.Parse(p[0]+".yaml", []byte(strings.NewReplacer(edits...).Replace(text)))
		if err != nil {
			n.t.Fatal(err)
		}
		r.Manifests = append(r.Manifests, manifest)
	}
	r.Digest = r.Manifests.Digest()
	return r
}

func TestKMSPlugin_StartsBeforeItsAPIServer(t *testing.T) {
	for want, edits := range map[string][]string{
		"plugin kube-apiserver collector": nil,
		"kube-apiserver collector plugin": {"labels: {component: plugin}", `annotations: {perch/wave: "40"}`},
	} {
		n := newKMSNode(t)
		_ = n.apply(n.newRevision(edits...), lifecycle.Confirmed)
		if got := strings.Join(n.written, " "); got != want {
			t.Errorf("the order is %q, want %q", got, want)
		}
	}
}

func TestKMSPlugin_KeepsItsKey(t *testing.T) {
	n := newKMSNode(t)
	_ = n.apply(n.newRevision(), lifecycle.Confirmed)
	t.Run("its image and other Pods may change", func(*testing.T) {
		_ = n.apply(n.newRevision("plugin:one", "plugin:two", "level=1", "level=2"), lifecycle.Confirmed)
	})
	t.Run("other settings are refused, also once the KMS fails", func(*testing.T) {
		_ = n.apply(n.newRevision("--key=1]", "--key=1]\n    env: [{name: KEY, value: other}]"), lifecycle.Refused)
		_ = n.apply(n.newRevision("key=1", "key=2"), lifecycle.Refused)
		n.kmsErr = kubeapi.ErrKMSFailing
		_ = n.apply(n.newRevision("key=1", "key=2"), lifecycle.Refused)
	})
	t.Run("a plugin that fails may be repaired", func(*testing.T) {
		_ = n.apply(n.newRevision("key=1", "key=3"), lifecycle.Confirmed)
	})
}

func TestKMSPlugin_SurvivesARollbackIfItHasServed(t *testing.T) {
	for want, kmsErr := range map[string]error{"--key=2": nil, "--key=1": kubeapi.ErrKMSFailing} {
		n := newKMSNode(t)
		_ = n.apply(n.newRevision(), lifecycle.Confirmed)
		n.kmsErr = kmsErr
		next := n.newRevision("key=1", "key=2", "kube-apiserver:one", "kube-apiserver:bad")
		next.Overrides = []nodeselect.Override{{Guard: nodeselect.VersionSkew, Of: "other settings for the KMS plugin kube-system/plugin for content " + next.ContentID}}
		_ = n.apply(next, lifecycle.RolledBack)
		if got := n.read("plugin.yaml").Pod.Spec.Containers[0].Command[1]; got != want {
			t.Errorf("the plugin has %s, want %s", got, want)
		}
	}
}
