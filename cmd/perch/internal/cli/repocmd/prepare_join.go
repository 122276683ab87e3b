package repocmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/join"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/shell"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/volumes"
)

// joinManifestDir is the directory to which kubeadm writes its manifests, regardless of the kubelet's settings.
const joinManifestDir = "/etc/kubernetes/manifests"

// commitHashPattern accepts the hashes that perch prints.
var commitHashPattern = regexp.MustCompile(`^[0-9a-f]{12,40}$`)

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
	// Notes names the parts of a copied configuration that may belong to the other node.
	Notes []string `json:"notes,omitempty"`
	// Actions describes what was done to the service and to the agent's earlier state.
	Actions []string `json:"actions,omitempty"`

	address, setupCommand string
}

type prepareJoinOptions struct {
	node          nodeselect.Node
	identityFiles []string
	patchDir      string
	manifestDir   string
	volumeDir     string
	configPath    string
	commit        string
	members       []string
	// hasOwnIdentities is true if identityFiles replaces the keys of the agent configuration.
	hasOwnIdentities bool
}

// NewPrepareJoin returns the prepare-join command.
func NewPrepareJoin(o *cli.Options) *cobra.Command {
	options := prepareJoinOptions{manifestDir: joinManifestDir, volumeDir: configmap.Root}
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "prepare-join [DIR]",
		Short: "Prepare this node for kubeadm join --control-plane",
		Long: `Render this node's control plane at the commit that the other nodes run. Write the ConfigMaps and Secrets that it mounts, and
kubeadm patches that replace kubeadm's static Pods with those in the repository. With these patches, kubeadm join starts
the API server with its encryption configuration and audit policy, and perch later adopts the Pods.

Run the command as root on the new node, after you have copied /etc/perch from another one. It fetches and verifies --commit
with that configuration. With DIR, it reads a clone instead, needs no configuration, and verifies no signature.

The command starts nothing, and needs no kubelet or cluster. It disables perch.service until "perch setup", and moves the
agent's earlier state aside. It refuses a running agent, and an etcd that would not join the existing cluster.`,
		Example: `  # "perch etcd remove-member" and "perch node add" print this command
  perch prepare-join --node cp-3 --commit 0123456789ab --members cp-1=https://192.0.2.11:2380,cp-2=https://192.0.2.12:2380

  # Read a clone in which that commit is checked out
  perch prepare-join fleet`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if (len(args) == 0) == (options.commit == "") {
				return errors.New("specify either --commit, with the commit that the other nodes run, or the directory of a clone")
			}
			options.configPath = o.ConfigPath
			options.hasOwnIdentities = cmd.Flags().Changed("identity-file")
			if err := options.complete(); err != nil {
				return cli.WithExitCode(cli.ExitUsage, err)
			}
			result, err := options.run(cmd.Context(), strings.Join(args, ""))
			if err != nil {
				return cli.WrapFailure(err)
			}
			return cli.WrapFailure(o.Print(cmd.OutOrStdout(), result, result.printText))
		},
	})
	flags := cmd.Flags()
	flags.StringVar(&options.node.Name, "node", "", "node `name` (default: the name that the kubelet will use)")
	flags.StringVar(&options.commit, "commit", "", "`hash` of the commit that the other nodes run")
	flags.StringSliceVar(&options.members, "members", nil, "the present etcd members as `NAME=URL`, separated by commas (default: the list in the repository)")
	flags.StringToStringVarP(&options.node.Labels, "label", "l", nil, "node label as `key=value`, in addition to the control-plane role; may be repeated")
	flags.Var((*sampleVars)(&options.node.Vars), "var", "node variable as `key=value`, for a node that will set it in its agent configuration; may be repeated")
	flags.StringArrayVar(&options.identityFiles, "identity-file", []string{"/etc/perch/age.txt"}, "age or SSH key `file` that decrypts Secrets; may be repeated")
	flags.StringVar(&options.patchDir, "patches", join.DefaultPatchDir, "`directory` for the kubeadm patches; other files in it are kept")
	return cmd
}

func (o *prepareJoinOptions) complete() (err error) {
	if o.node.Name == "" {
		if o.node.Name, err = config.NodeName(); err != nil {
			return fmt.Errorf("determine the node name: %w; specify it with --node", err)
		}
	}
	o.node.Labels = labels.Merge(labels.Set{join.RoleLabel: ""}, o.node.Labels)
	if o.commit = strings.ToLower(o.commit); o.commit != "" && !commitHashPattern.MatchString(o.commit) {
		return errors.New("--commit needs at least 12 digits of the hash that `perch fleet status` shows as running")
	}
	if o.patchDir == "" {
		return errors.New("--patches must not be empty")
	}
	return errors.Join(o.node.Validate(), join.ValidateMembers(o.members))
}

// run writes the volumes before the patches, so that a patch never refers to a missing directory.
func (o *prepareJoinOptions) run(ctx context.Context, repository string) (JoinPreparation, error) {
	result := JoinPreparation{Node: o.node.Name, Patches: o.patchDir, Volumes: []string{}}
	pods, err := o.loadControlPlane(ctx, repository, &result)
	volumeDir := volumes.New(o.volumeDir, o.identityFiles...)
	if err == nil {
		err = o.checkSecrets(volumeDir, pods)
	}
	if err == nil {
		result.Actions, err = join.ResetAgent(ctx, o.configPath)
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
	result.address = join.FindAdvertiseAddress(pods)
	if result.setupCommand = "perch setup --start"; o.commit == "" {
		result.setupCommand += " --url URL"
	}
	return result, writeKubeadmPatches(o.patchDir, pods)
}

// loadControlPlane renders a clone or, with the copied configuration, a commit.
func (o *prepareJoinOptions) loadControlPlane(ctx context.Context, repository string, result *JoinPreparation) (pods render.Manifests, _ error) {
	// An agent may be running on such a node, and it must be the only writer of the volumes.
	installed := filepath.Join(o.manifestDir, kubeadmFile(controlplane.APIServer))
	if _, err := os.Stat(installed); err == nil {
		return nil, fmt.Errorf("%s exists, so this is already a control-plane node; run `perch setup` to manage it, or `kubeadm reset` to repeat a failed join", installed)
	}
	if o.commit == "" {
		tree, err := openCluster(ctx, repository)
		if err != nil {
			return nil, err
		}
		return o.renderControlPlane(ctx, tree.Files, result)
	}
	c, err := join.LoadCopiedConfig(o.configPath, o.node.Name)
	if err != nil {
		return nil, err
	}
	o.node.Labels = labels.Merge(c.Node.Labels, o.node.Labels)
	o.node.Vars = nodeselect.Vars(labels.Merge(labels.Set(c.Node.Vars), labels.Set(o.node.Vars)))
	o.volumeDir = c.State.Volumes
	if !o.hasOwnIdentities {
		o.identityFiles = c.Secrets.Identities
	}
	result.Notes = join.DescribeCopiedSettings(c)
	err = join.WithCommit(ctx, c, o.commit, func(tree fs.FS) (err error) {
		pods, err = o.renderControlPlane(ctx, tree, result)
		return err
	})
	return pods, cmp.Or(err, join.CheckAddress(pods, o.node.Name))
}

// renderControlPlane returns the manifests of this node that kubeadm would otherwise generate itself, and adds their warnings.
func (o *prepareJoinOptions) renderControlPlane(ctx context.Context, tree fs.FS, result *JoinPreparation) (render.Manifests, error) {
	manifests, err := agent.RenderManifests(ctx, tree, o.node)
	if err != nil {
		return nil, err
	}
	result.Warnings = warnAboutSuperAdmin(manifests)
	pods := slices.DeleteFunc(manifests, func(m render.Manifest) bool {
		return m.File != kubeadmFile(m.Name) || !slices.Contains(kubeadmPods, m.Name)
	})
	if scaffold.IsEtcdHost(pods) {
		return nil, fmt.Errorf("the repository has no Pod kube-system/kube-apiserver for node %s, so it is an etcd host, "+
			"which needs no kubeadm patches; follow the steps that `perch node add` prints", o.node.Name)
	}
	if pods.Of(kubeadmFile(controlplane.APIServer)) == nil {
		return nil, fmt.Errorf("the repository has no Pod kube-system/kube-apiserver for node %s; add the node to %s, or check --node and --label", o.node.Name, nodeselect.File)
	}
	result.Warnings = append(result.Warnings, joinWarnings(pods)...)
	var warnings []string
	switch etcd := pods.Of(kubeadmFile(controlplane.Etcd)); {
	case etcd == nil && len(o.members) > 0:
		err = fmt.Errorf("the repository has no etcd for node %s; omit --members", o.node.Name)
	case len(o.members) > 0:
		warnings, err = join.SetMembers(etcd.Pod, o.members)
	case etcd != nil:
		warnings, err = join.CheckMembers(etcd.Pod, o.node.Name, tree)
	}
	result.Warnings = append(result.Warnings, warnings...)
	return pods, err
}

func (o *prepareJoinOptions) checkSecrets(volumeDir *volumes.Dir, pods render.Manifests) error {
	hint := ""
	if o.commit == "" {
		hint = "\nwith a directory, this command reads the keys from --identity-file, not from the agent configuration"
	}
	for _, pod := range pods {
		for _, volume := range pod.Volumes {
			if err := volumeDir.CheckDecryptable(volume); err != nil {
				return fmt.Errorf("this node cannot decrypt a Secret that Pod %s mounts: %w%s", pod, err, hint)
			}
		}
	}
	return nil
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
	for _, note := range p.Notes {
		w.Printf("Note: %s\n", note)
	}
	for _, action := range p.Actions {
		w.Printf("%s\n", action)
	}
	flags := "--patches " + shell.Quote(p.Patches) + " --node-name " + p.Node
	if p.address != "" { // kubeadm issues the certificates for this address, and would take that of the default route.
		flags += " --apiserver-advertise-address " + p.address
	}
	w.Printf("Add these flags to the join command for a control-plane node:\n\n  kubeadm join … %s\n\n"+
		"Once the join has succeeded, start perch:\n\n  %s\n", flags, p.setupCommand)
	return w.Err
}
