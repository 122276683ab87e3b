package encryption

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/upgrade"
	"github.com/perch-gitops/perch/internal/controlplane"
)

// These are the names in a new configuration, which are those of examples/secrets.
const (
	componentDir = "components/encryption"
	configFile   = componentDir + "/encryption.sops.yaml"
	volumeName   = "encryption"
	mountPath    = "/etc/kubernetes/encryption"
	configPath   = mountPath + "/config.yaml"
	configFlag   = "--" + controlplane.EncryptionConfigFlag + "=" + configPath
)

// addComponent returns the files that mount an encrypted configuration in every API server. It prefers the base, so that nodes
// which are added later get it too, and otherwise edits each overlay.
func addComponent(ctx context.Context, cluster Cluster, fleet upgrade.Fleet, servers []apiServer, config []byte) (map[string][]byte, error) {
	overlays := map[string]bool{}
	for _, server := range servers {
		overlays[server.manifest.Overlay] = true
	}
	var err error
	for _, dirs := range [][]string{{"base"}, slices.Sorted(maps.Keys(overlays))} {
		files := map[string][]byte{configFile: config, componentDir + "/kustomization.yaml": formatComponent(servers[0])}
		if err = enableComponent(ctx, cluster, fleet, dirs, files); err == nil {
			return files, nil
		}
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return nil, refuse("a component cannot add the configuration: %v; add it by hand as examples/secrets shows, commit that, and run the command again", err)
}

// enableComponent adds the edited kustomizations of some directories to files, and verifies the result by rendering it.
func enableComponent(ctx context.Context, cluster Cluster, before upgrade.Fleet, dirs []string, files map[string][]byte) error {
	for _, dir := range dirs {
		name, data, err := edit.AddComponent(cluster.Files, dir, componentDir)
		if err != nil {
			return err
		}
		if conflict := cluster.Shared.ExplainConflict(name); conflict != "" {
			return errors.New(conflict)
		}
		files[name] = data
	}
	after, err := cluster.Render(ctx, edit.NewTree(cluster.Files, files))
	if err != nil {
		return err
	}
	if _, source, err := findConfiguration(after); err != nil || source == nil || source.name != configFile {
		return errors.New("not every API server would get the flag and the file")
	}
	for recipient, set := range before.Sets {
		for _, m := range set {
			changed := after.Sets[recipient].Of(m.File)
			if changed == nil || (changed.Digest != m.Digest && !equality.Semantic.DeepEqual(withoutConfiguration(changed.Pod.Spec), m.Pod.Spec)) {
				return fmt.Errorf("it would change more than that in Pod %s of %s", m, recipient)
			}
		}
	}
	return nil
}

// withoutConfiguration returns a Pod without the additions of the component.
func withoutConfiguration(spec corev1.PodSpec) corev1.PodSpec {
	spec = *spec.DeepCopy()
	isFlag := func(word string) bool { return word == configFlag }
	spec.Volumes = slices.DeleteFunc(spec.Volumes, func(v corev1.Volume) bool { return v.Name == volumeName })
	for i := range spec.Containers {
		c := &spec.Containers[i]
		c.Command = slices.DeleteFunc(c.Command, isFlag)
		c.Args = slices.DeleteFunc(c.Args, isFlag)
		c.VolumeMounts = slices.DeleteFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == volumeName })
	}
	return spec
}

// formatComponent returns the kustomization of the component. It only appends, so that the indexes in other patches stay valid.
func formatComponent(server apiServer) []byte {
	pod := server.manifest.Pod
	index := slices.IndexFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == server.Container.Name })
	container := fmt.Sprintf("/spec/containers/%d", index)
	words := "/command"
	if len(server.Container.Args) > 0 {
		words = "/args"
	}
	lines := []string{
		"# This component gives the API server its encryption configuration. `perch encryption` edits the keys.",
		"apiVersion: kustomize.config.k8s.io/v1alpha1",
		"kind: Component",
		"secretGenerator:",
		fmt.Sprintf("- {name: %s, namespace: %q, files: [config.yaml=encryption.sops.yaml]}", volumeName, server.manifest.Namespace),
		"patches:",
		fmt.Sprintf("- target: {kind: Pod, name: %q}", server.manifest.Name),
		"  patch: |",
		// kustomize gives the first position to a container that a strategic merge patch adds.
		fmt.Sprintf("    - {op: test, path: %s/name, value: %q}", container, server.Container.Name),
		formatAppend(container+words, configFlag, false),
		formatAppend(container+"/volumeMounts", fmt.Sprintf("{name: %s, mountPath: %s}", volumeName, mountPath), len(server.Container.VolumeMounts) == 0),
		formatAppend("/spec/volumes", fmt.Sprintf("{name: %[1]s, secret: {secretName: %[1]s}}", volumeName), len(pod.Spec.Volumes) == 0),
	}
	return []byte(strings.Join(lines, "\n") + "\n")
}

// formatAppend returns the operation of a JSON patch that appends a value to a list, or creates the list.
func formatAppend(list, value string, isNew bool) string {
	if isNew {
		return fmt.Sprintf("    - {op: add, path: %s, value: [%s]}", list, value)
	}
	return fmt.Sprintf("    - {op: add, path: %s/-, value: %s}", list, value)
}
