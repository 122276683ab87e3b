package repocmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render"
)

// kubeadmPods lists the static Pods that kubeadm generates. Their names are also its patch targets
// (cmd/kubeadm/app/util/patches/patches.go).
var kubeadmPods = []string{controlplane.Etcd, controlplane.APIServer, controlplane.ControllerManager, controlplane.Scheduler}

func kubeadmFile(pod string) string { return render.FileName("kube-system", pod) }

// writeKubeadmPatches writes one patch for each Pod, and removes those of an earlier run for Pods that no longer exist.
func writeKubeadmPatches(dir string, pods render.Manifests) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create the patch directory: %w", err)
	}
	for _, name := range kubeadmPods {
		// kubeadm parses the name as target[suffix][+patchtype].extension.
		path := filepath.Join(dir, name+"-perch+json.yaml")
		pod := pods.Of(kubeadmFile(name))
		if pod == nil {
			if err := durable.Remove(path); err != nil {
				return err
			}
			continue
		}
		patch, err := json.MarshalIndent([]map[string]any{
			{"op": "replace", "path": "/metadata", "value": pod.Pod.ObjectMeta},
			{"op": "replace", "path": "/spec", "value": pod.Pod.Spec},
		}, "", "  ")
		if err != nil {
			return fmt.Errorf("encode the patch for Pod %s: %w", pod, err)
		}
		// kubeadm parses every patch as YAML, which treats some characters differently from JSON.
		if err := durable.WriteFile(path, append(strictyaml.FromJSON(patch), '\n')); err != nil {
			return err
		}
	}
	return nil
}

// joinWarnings reports the Pods that will not match the repository after the join.
func joinWarnings(pods render.Manifests) []string {
	var warnings []string
	for _, name := range kubeadmPods {
		pod := pods.Of(kubeadmFile(name))
		switch {
		case pod == nil && name == controlplane.Etcd: // The cluster uses an external etcd.
		case pod == nil:
			warnings = append(warnings, fmt.Sprintf("the repository has no Pod kube-system/%s for this node, so kubeadm generates one that perch does not manage", name))
		case bytes.Contains(pod.Data, []byte(" initialDelaySeconds: 0\n")):
			warnings = append(warnings, fmt.Sprintf("kubeadm drops `initialDelaySeconds: 0` from Pod %s, so perch has to restart it once after the join; "+
				"the value 1 in the repository avoids that for later nodes", pod))
		case !isCanonical(*pod):
			warnings = append(warnings, fmt.Sprintf("kubeadm normalizes Pod %s, for example by adding `resources: {}` or by writing 0.5 as 500m, "+
				"so perch has to restart it once after the join", pod))
		}
	}
	return warnings
}

// warnAboutSuperAdmin reports the Pods that mount a kubeconfig which only kubeadm init writes, as kube-vip may on the first node.
func warnAboutSuperAdmin(manifests render.Manifests) (warnings []string) {
	for _, m := range manifests {
		for _, volume := range m.Pod.Spec.Volumes {
			if volume.HostPath != nil && filepath.Base(volume.HostPath.Path) == "super-admin.conf" {
				warnings = append(warnings, fmt.Sprintf("Pod %s mounts super-admin.conf, which kubeadm join does not write; "+
					"run `kubeadm init phase kubeconfig super-admin` before `perch setup`", m))
			}
		}
	}
	return warnings
}

// isCanonical reports whether a manifest keeps its digest when it is decoded into the Pod type and encoded again, as
// kubeadm does (cmd/kubeadm/app/util/staticpod/utils.go, PatchStaticPod).
func isCanonical(manifest render.Manifest) bool {
	data, err := json.Marshal(manifest.Pod)
	if err != nil {
		return false
	}
	written, err := render.Parse(manifest.File, data)
	return err == nil && written.Digest == manifest.Digest
}
