package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
)

// ExportStandalone writes what another machine needs to run a kubelet with etcd, an API server and the test application: the program
// kubelet, and images.tar in the format of "docker save".
func ExportStandalone(ctx context.Context, dir string) error {
	p, err := buildPrograms(ctx)
	if err != nil {
		return err
	}
	if err := say(ctx, "cp", p.kubelet(NewestKubelet), dir); err != nil {
		return err
	}
	archive, err := os.Create(filepath.Join(dir, "images.tar")) //nolint:gosec // The test chooses the directory.
	if err != nil {
		return err
	}
	err = writeArchive(archive, []Image{
		{Name: PauseImage, Program: p.helper("pause"), As: "pause"},
		{Name: App1, Program: p.helper("app"), As: "app", Env: []string{"VERSION=1"}},
		{Name: Etcd37, Program: p.etcd("3.7"), As: "etcd", Tool: p.etcdTool("3.7", "etcdutl")},
		{Name: "registry.k8s.io/kube-apiserver:" + KubernetesVersion, Program: p.kube("kube-apiserver"), As: "kube-apiserver"},
	})
	return errors.Join(err, archive.Close())
}

// BuildComponents builds the programs of a node that the cache lacks, and returns the directory of the cache.
func BuildComponents(ctx context.Context) (string, error) {
	p, err := buildPrograms(ctx)
	return string(p), err
}

// EnterCommand returns the start of a command line that runs a program in the node's namespaces.
func (n *Node) EnterCommand() string {
	return "nsenter --mount=" + n.keeper.namespace("mnt") + " --net=" + n.keeper.namespace("net") + " --"
}
