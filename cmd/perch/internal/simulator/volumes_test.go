package simulator

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// This file has the files that a Pod mounts in place of a ConfigMap, and what they have to hold.

// withFiles is the Pod that mounts some. They say its version.
const withFiles = "dns"

// mounting is what an overlay says of them.
func mounting(version string, withSecret bool) (pod, kustomization string) {
	mounts := "{name: v, mountPath: /v}"
	volumes := "{name: v, configMap: {name: v}}"
	kustomization = fmt.Sprintf("configMapGenerator: [{name: v, namespace: kube-system, literals: [%q]}]\n", "version="+version)
	if withSecret {
		mounts += ", {name: s, mountPath: /s}"
		volumes += ", {name: s, secret: {secretName: s}}"
		kustomization += fmt.Sprintf("secretGenerator: [{name: s, namespace: kube-system, files: [%q]}]\n", "version="+secretOf(version).name)
	}
	return fmt.Sprintf("    volumeMounts: [%s]\n  volumes: [%s]\n", mounts, volumes), kustomization
}

func filesOf(version string) configmap.Directory {
	return configmap.Directory{Files: []configmap.File{{Path: "version", Mode: 0o644, Data: []byte(version)}}}
}

// mountedOf is the Pod as perch has rendered it once.
func mountedOf(version string) (render.Manifest, error) {
	folder := filesOf(version)
	text := strings.Replace(manifestOf(withFiles, version), "annotations: {", fmt.Sprintf("annotations: {%s: %q, ", configmap.Annotation, folder.Digest()), 1)
	text += fmt.Sprintf("    volumeMounts: [{name: v, mountPath: /v, readOnly: true}]\n  volumes: [{name: v, hostPath: {path: %s, type: Directory}}]\n", folder.Path())
	manifest, err := fakes.Parse(withFiles+".yaml", []byte(text))
	manifest.Volumes = []configmap.Directory{folder}
	return manifest, err
}

func (n *simNode) volumes() string { return filepath.Join(n.disk(), "volumes") }

// mounts are the digests of the folders that the manifest in place names.
func (n *simNode) mounts() []string {
	manifest, _ := os.ReadFile(filepath.Join(n.folder(), withFiles+".yaml")) // there may be none
	return configmap.ReferencedDigests(manifest)
}

// spoilFiles is what somebody does to them by hand: they are gone, or say something else.
func (n *simNode) spoilFiles(gone bool) {
	if !gone {
		n.noteEdit(withFiles)
	}
	n.traceVolumes("")
	defer n.traceVolumes("manual ")
	for _, digest := range n.mounts() {
		n.mutex.Lock()
		n.spoiled[digest] = true
		n.mutex.Unlock()
		folder := filepath.Join(n.volumes(), digest)
		if gone {
			os.RemoveAll(folder) //nolint:errcheck // then they stay, which is no worse
		} else {
			os.WriteFile(filepath.Join(folder, "version"), []byte("by hand"), 0o644) //nolint:errcheck,gosec // likewise; they may be gone
		}
	}
}

// isWhole reports whether a folder has what its name says.
func (n *simNode) isWhole(digest string) bool {
	version, err := os.ReadFile(filepath.Join(n.volumes(), digest, "version"))
	if s := findSecret(digest); s != nil {
		return err == nil && bytes.Equal(version, s.plaintext)
	}
	return err == nil && filesOf(string(version)).Digest() == digest
}

// keepsFiles sees that the files are there of the Pod that the kubelet is to run, and of all whose containers may start again. What somebody has spoiled by hand counts
// from when it was put right.
func (n *simNode) keepsFiles() {
	running, _ := n.kubelet.VolumesInUse(context.Background()) // it never fails
	for _, digest := range slices.Concat(n.mounts(), running) {
		whole := n.isWhole(digest)
		n.mutex.Lock()
		spoiled := n.spoiled[digest]
		if whole {
			delete(n.spoiled, digest)
		}
		n.mutex.Unlock()
		if !whole && !spoiled {
			n.world.fault("files: on node %s a Pod mounts folder %.12s, which is not there or not whole", n.name, digest)
		}
	}
}
