package repocmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/volumes"
)

const (
	// joinRoleLabel is the label that kubeadm join gives to a control-plane node.
	joinRoleLabel = "node-role.kubernetes.io/control-plane"
	// joinManifestDir is the directory to which kubeadm writes its manifests, regardless of the kubelet's settings.
	joinManifestDir = "/etc/kubernetes/manifests"
)

// kubeadmPods lists the static Pods that kubeadm generates. Their names are also its patch targets
// (cmd/kubeadm/app/util/patches/patches.go).
var kubeadmPods = []string{controlplane.Etcd, controlplane.APIServer, controlplane.ControllerManager, controlplane.Scheduler}

// JoinPreparation is the output of perch prepare-join.
type JoinPreparation struct {
	Node string `json:"node"`
	// Patches is the directory to pass to kubeadm join --patches.
	Patches string `json:"patches"`
	// Pods lists the Pods that kubeadm takes from the repository.
	Pods []string `json:"pods"`
	// Volumes lists the directories that these Pods mount in place of ConfigMaps and Secrets.
	Volumes  []string `json:"volumes"`
	Warnings []string `json:"warnings,omitempty"`
}

type prepareJoinOptions struct {
	node          nodeselect.Node
	identityFiles []string
	patchDir      string
	manifestDir   string
	volumeDir     string
}

// NewPrepareJoin returns the prepare-join command.
// The command reads a clone, because the agent configuration cannot be completed before the kubelet is set up.
func NewPrepareJoin(o *cli.Options) *cobra.Command {
	options := prepareJoinOptions{manifestDir: joinManifestDir, volumeDir: configmap.Root}
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "prepare-join DIR",
		Short: "Prepare this node for kubeadm join --control-plane",
		Long: `Render this node's control plane from the fleet repository in DIR. Write the ConfigMaps and Secrets that it mounts, and
kubeadm patches that replace kubeadm's static Pods with those in the repository. With these patches, kubeadm join starts
the API server with its encryption configuration and audit policy, and perch later adopts the Pods without a restart.

Run the command as root on the new node, after you have added the node to the repository, with the commit checked out that
the other nodes run. It starts nothing, and needs no agent configuration, kubelet or cluster. It refuses an etcd that is not
configured to join an existing cluster.`,
		Example: `  git clone https://git.example.com/fleet.git fleet
  git -C fleet checkout COMMIT
  perch prepare-join fleet
  kubeadm join ENDPOINT --token TOKEN --discovery-token-ca-cert-hash HASH \
    --control-plane --certificate-key KEY --patches /etc/kubernetes/perch/patches`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := options.complete(); err != nil {
				return cli.WithExitCode(cli.ExitUsage, err)
			}
			result, err := options.run(cmd.Context(), args[0])
			if err != nil {
				return cli.WrapFailure(err)
			}
			return cli.WrapFailure(o.Print(cmd.OutOrStdout(), result, result.printText))
		},
	})
	flags := cmd.Flags()
	flags.StringVar(&options.node.Name, "node", "", "node `name` (default: the name that the kubelet will use)")
	flags.StringToStringVarP(&options.node.Labels, "label", "l", nil, "node label as `key=value`, in addition to the control-plane role; may be repeated")
	flags.Var((*sampleVars)(&options.node.Vars), "var", "node variable as `key=value`, for a node that will set it in its agent configuration; may be repeated")
	flags.StringArrayVar(&options.identityFiles, "identity-file", []string{"/etc/perch/age.txt"}, "age or SSH key `file` that decrypts Secrets; may be repeated")
	flags.StringVar(&options.patchDir, "patches", "/etc/kubernetes/perch/patches", "`directory` for the kubeadm patches; other files in it are kept")
	return cmd
}

func (o *prepareJoinOptions) complete() (err error) {
	if o.node.Name == "" {
		if o.node.Name, err = config.NodeName(); err != nil {
			return fmt.Errorf("determine the node name: %w; specify it with --node", err)
		}
	}
	labels := map[string]string{joinRoleLabel: ""}
	maps.Copy(labels, o.node.Labels)
	o.node.Labels = labels
	if o.patchDir == "" {
		return errors.New("--patches must not be empty")
	}
	return o.node.Validate()
}

// run writes the volumes before the patches, so that a patch never refers to a missing directory.
func (o *prepareJoinOptions) run(ctx context.Context, repository string) (JoinPreparation, error) {
	result := JoinPreparation{Node: o.node.Name, Patches: o.patchDir, Volumes: []string{}}
	volumeDir := volumes.New(o.volumeDir, o.identityFiles...)
	pods, err := o.renderControlPlane(ctx, repository)
	if err == nil {
		err = checkJoinSecrets(volumeDir, pods)
	}
	if err != nil {
		return result, fmt.Errorf("%w\nnothing was written; do not run kubeadm join until this command succeeds", err)
	}
	for _, pod := range pods {
		result.Pods = append(result.Pods, pod.String())
		for _, volume := range pod.Volumes {
			if err := volumeDir.Write(volume); err != nil {
				return result, err
			}
			if path := volumeDir.Path(volume.Digest()); !slices.Contains(result.Volumes, path) {
				result.Volumes = append(result.Volumes, path)
			}
		}
	}
	result.Warnings = joinWarnings(pods)
	return result, writeKubeadmPatches(o.patchDir, pods)
}

// renderControlPlane returns the manifests of this node that kubeadm would otherwise generate itself.
func (o *prepareJoinOptions) renderControlPlane(ctx context.Context, repository string) (render.Manifests, error) {
	// An agent may be running on such a node, and it must be the only writer of the volumes.
	installed := filepath.Join(o.manifestDir, kubeadmFile(controlplane.APIServer))
	if _, err := os.Stat(installed); err == nil {
		return nil, fmt.Errorf("%s exists, so this is already a control-plane node; run `perch setup` to manage it, or `kubeadm reset` to repeat a failed join", installed)
	}
	tree, err := openCluster(ctx, repository)
	if err != nil {
		return nil, err
	}
	manifests, err := agent.RenderManifests(ctx, tree.Files, o.node)
	if err != nil {
		return nil, err
	}
	pods := slices.DeleteFunc(manifests, func(m render.Manifest) bool {
		return m.File != kubeadmFile(m.Name) || !slices.Contains(kubeadmPods, m.Name)
	})
	if pods.Of(kubeadmFile(controlplane.APIServer)) == nil {
		return nil, fmt.Errorf("the repository has no Pod kube-system/kube-apiserver for node %s; add the node to %s, or check --node and --label", o.node.Name, nodeselect.File)
	}
	if etcd := pods.Of(kubeadmFile(controlplane.Etcd)); etcd != nil {
		return pods, checkEtcdJoins(*etcd, o.node.Name)
	}
	return pods, nil
}

func kubeadmFile(pod string) string { return render.FileName("kube-system", pod) }

// checkEtcdJoins refuses an etcd that would not join the existing cluster. The patch replaces the flags that kubeadm sets
// for this purpose, and the manifest of a cluster's first node would bootstrap a second cluster.
func checkEtcdJoins(manifest render.Manifest, node string) error {
	member, _ := controlplane.Find(manifest.Pod, controlplane.Etcd)
	if member.Get("initial-cluster-state") != "existing" {
		return fmt.Errorf("the etcd of node %s would bootstrap a new cluster; in the repository, set --initial-cluster-state=existing for this node, "+
			"and list all members in its --initial-cluster", node)
	}
	members := member.List("initial-cluster")
	isSelf := func(entry string) bool { return strings.HasPrefix(entry, member.Get("name")+"=") }
	others := slices.DeleteFunc(slices.Clone(members), isSelf)
	if len(others) == 0 || len(others) == len(members) {
		return fmt.Errorf("the etcd of node %s has --initial-cluster=%s; in the repository, list all current members and the new member %q",
			node, member.Get("initial-cluster"), member.Get("name"))
	}
	return nil
}

func checkJoinSecrets(volumeDir *volumes.Dir, pods render.Manifests) error {
	for _, pod := range pods {
		for _, volume := range pod.Volumes {
			if err := volumeDir.CheckDecryptable(volume); err != nil {
				return fmt.Errorf("this node cannot decrypt a Secret that Pod %s mounts: %w\nthis command reads the keys from --identity-file, not from the agent configuration", pod, err)
			}
		}
	}
	return nil
}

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
		case !isCanonical(*pod):
			warnings = append(warnings, fmt.Sprintf("kubeadm normalizes Pod %s, for example by adding `resources: {}` or by writing 0.5 as 500m, "+
				"so perch has to restart it once after the join", pod))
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

func (p JoinPreparation) printText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	w.Printf("Prepared node %s to join with these Pods from the repository:\n", p.Node)
	for _, pod := range p.Pods {
		w.Printf("  %s\n", pod)
	}
	for _, warning := range p.Warnings {
		w.Printf("Warning: %s\n", warning)
	}
	w.Printf("The patches are in %s.\nPass this directory to `kubeadm join --control-plane` with --patches, and then run `perch setup`.\n", p.Patches)
	return w.Err
}
