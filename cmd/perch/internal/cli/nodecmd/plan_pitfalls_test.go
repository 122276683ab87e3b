package nodecmd

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestPlan_WarnsAboutPitfalls(t *testing.T) {
	repo := gittest.New(t)
	repo.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: a, nodeNames: [cp-1]}]\n")
	repo.Write("a/kustomization.yaml", "resources: [web.yaml]\n")
	repo.Write("a/web.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: web, namespace: default}\n"+
		"spec: {containers: [{name: web, image: 'web:1', args: [--a='b']}]}\n")
	repo.CommitAll("Quote a value")
	repo.Write("agent.yaml", fmt.Sprintf(`apiVersion: perch/v1alpha1
kind: AgentConfiguration
source: {url: %q}
node: {name: cp-1}
health: {mode: none}
runtime: {pullImages: false}
kubelet: {staticPodPath: %q}
state: {dir: %[3]s/state, volumes: %[3]s/volumes}
socket: %[3]s/socket
`, repo.Dir, t.TempDir(), t.TempDir()))
	options := &cli.Options{ConfigPath: filepath.Join(repo.Dir, "agent.yaml")}
	c, err := options.LoadConfig()
	if err != nil {
		t.Fatal(err)
	}
	preview, err := makePreview(t.Context(), c, options, t.Output(), false)
	if err != nil || preview.Outcome != "" || !strings.Contains(fmt.Sprint(preview.Warnings), "--a of container web has quotes") {
		t.Errorf("got %+v and %v, want only a warning", preview, err)
	}
}
