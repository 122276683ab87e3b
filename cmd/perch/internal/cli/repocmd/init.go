package repocmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/explain"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/standin"
)

// initOptions holds the flags of perch init.
type initOptions struct {
	// node holds the node's name and the labels that its overlay selects.
	node nodeselect.Node
	// agentLabels holds all labels of the node, including those from the agent configuration.
	agentLabels map[string]string
	// hasNodeFlag is true if the node name was set with --node.
	hasNodeFlag bool

	manifestDir    string
	into           bool
	leaveOut       []string
	allowedSecrets []string
	repair         bool
	withFiles      bool
	pod            string
	staticPodURL   string
}

// NewInit returns the init command. It calls findPod to look up the Pod given with --pod.
func NewInit(o *cli.Options, findPod PodFinder) *cobra.Command {
	var i initOptions
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "init DIR",
		Short: "Create a fleet repository from this node's manifests",
		Long: `Create a fleet repository in DIR from the static Pod manifests of this node. The repository consists of a base with
everything that nodes share, an overlay with the node-specific values (such as the node's name and address), and the
fleet file, perch.yaml. The result is rendered and compared with the current manifests, and is written only if the first
perch run would restart no Pod. The command writes nothing outside DIR and does not run Git.

With --into, the node is added to an existing repository without affecting the other nodes. If the repository already
contains the node, its overlay is updated to match the current manifests; use this to import the manifests written by
kubeadm upgrade. Your own files, patches, comments and stand-ins are preserved. The command lists the flags and volumes
that are in the repository but missing on the node.

Secrets must not be committed, so a value that looks like a secret is an error. The command lists the files that Pods
mount from this node. With --with-files, it copies them into ConfigMaps that no Pod uses yet. Files that may contain
secrets stay on the node.

Comments in manifests are not preserved. Addresses are not replaced with $(HOST_IP) from the downward API, because that
would restart the Pod. The generated README.md explains how to make that change later.`,
		Example: `  perch init fleet

  # Add a second node to a clone of the repository
  perch init --into fleet

  # Import the manifests of a node after kubeadm upgrade
  perch init --into fleet

  # Fix a repository from an older perch init, whose replacements also match longer names
  perch init --repair fleet

  # Create a stand-in for a Pod that the cluster runs on this node
  perch init --pod kube-system/node-local-dns-x7k2p --into fleet

  # Create a repository from a copy of a node's manifests
  perch init fleet --node cp-1 --manifests ./cp-1/manifests`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if i.repair {
				return runInitRepair(cmd, o, args[0])
			}
			if i.pod != "" {
				return runInitStandIn(cmd, o, findPod, i.pod, args[0], i.allowedSecrets)
			}
			if err := errors.Join(i.complete(o.ConfigPath), i.validateTargetDir(args[0])); err != nil {
				return cli.WithExitCode(cli.ExitUsage, err)
			}
			result, err := i.run(cmd.Context(), args[0])
			if err != nil {
				return cli.WrapFailure(err)
			}
			return cli.WrapFailure(o.Print(cmd.OutOrStdout(), result, result.printText))
		},
	})
	flags := cmd.Flags()
	flags.StringVar(&i.node.Name, "node", "", "node `name` (default: the kubelet's node name)")
	flags.StringToStringVarP(&i.node.Labels, "label", "l", nil, "apply the overlay only if the agent configuration has this `key=value` label; may be repeated")
	flags.StringVar(&i.manifestDir, "manifests", "/etc/kubernetes/manifests", "manifest `directory` (the kubelet's staticPodPath), or a copy of it")
	flags.StringVar(&i.staticPodURL, "static-pod-url", "", "also import the Pods that the kubelet fetches from this staticPodURL")
	flags.BoolVar(&i.into, "into", false, "add this node to the existing repository in DIR, or update its overlay")
	flags.BoolVar(&i.repair, "repair", false, "update the replacements in DIR/components/node-values to match whole names instead of substrings; change nothing else")
	cmd.MarkFlagsMutuallyExclusive("repair", "into")
	flags.BoolVar(&i.withFiles, "with-files", false, "create ConfigMaps from the files that Pods mount from this node")
	// The files are read from this machine and may differ on other nodes.
	for _, other := range []string{"repair", "into", "node"} {
		cmd.MarkFlagsMutuallyExclusive("with-files", other)
	}
	flags.StringArrayVar(&i.leaveOut, "leave-out", nil, "leave this manifest `file` unmanaged; may be repeated")
	flags.StringArrayVar(&i.allowedSecrets, "allow-secrets", nil, "import the value at `FILE:FIELD` even though it looks like a secret; may be repeated")
	flags.StringVar(&i.pod, "pod", "", "only create a stand-in for the regular Pod `NAMESPACE/NAME` on this node; requires --into")
	for _, other := range []string{"repair", "with-files", "node", "label", "manifests", "static-pod-url", "leave-out"} {
		cmd.MarkFlagsMutuallyExclusive("pod", other)
	}
	return cmd
}

// complete fills in the node's name and labels. The labels determine which other overlays apply to the node. The agent
// configuration does not have to exist yet.
func (i *initOptions) complete(configPath string) error {
	i.agentLabels = map[string]string{}
	i.hasNodeFlag = i.node.Name != ""
	if !i.hasNodeFlag {
		agentConfig, _ := config.Check(configPath, nil) //nolint:errcheck // The valid part of the configuration is enough.
		maps.Copy(i.agentLabels, agentConfig.Node.Labels)
		name, err := config.NodeName()
		if err != nil {
			return fmt.Errorf("determine node name: %w; specify it with --node", err)
		}
		i.node.Name = name
	}
	maps.Copy(i.agentLabels, i.node.Labels)
	return i.node.Validate()
}

// validateTargetDir returns an error if dir is inside the manifest directory.
func (i *initOptions) validateTargetDir(dir string) error {
	absDir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	manifestDirInfo, _ := os.Stat(i.manifestDir)
	for path := absDir; ; path = filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil && os.SameFile(info, manifestDirInfo) {
			return fmt.Errorf("%s is inside the manifest directory %s; choose another directory", dir, i.manifestDir)
		}
		if path == filepath.Dir(path) {
			return nil
		}
	}
}

func (i *initOptions) run(ctx context.Context, dir string) (_ InitResult, err error) {
	source := i.manifestDir
	if i.staticPodURL != "" {
		mergedDir, err := scaffold.MergeSources(ctx, i.manifestDir, i.staticPodURL)
		defer os.RemoveAll(mergedDir) //nolint:errcheck // The directory is a temporary copy.
		if err != nil {
			return InitResult{}, fmt.Errorf("%w\nnothing was written", err)
		}
		i.staticPodURL = scaffold.RedactURL(i.staticPodURL)
		source = i.manifestDir + " and " + i.staticPodURL
		i.manifestDir = mergedDir
		defer func() {
			// Errors must not refer to the temporary directory, which is removed before they are printed.
			if err != nil {
				err = errors.New(strings.ReplaceAll(err.Error(), mergedDir+string(filepath.Separator), "(manifest directory or URL) "))
			}
		}()
	}
	if _, err := os.Stat(i.manifestDir); errors.Is(err, fs.ErrNotExist) {
		return InitResult{}, fmt.Errorf("%w; specify the kubelet's manifest directory with --manifests DIRECTORY", err)
	}
	scanned, err := scaffold.ScanDir(i.manifestDir, i.node.Name, i.leaveOut)
	if err != nil {
		return InitResult{}, err
	}
	if err := scaffold.CheckSecrets(i.manifestDir, scanned.Manifests, i.allowedSecrets); err != nil {
		return InitResult{}, err
	}
	if len(scanned.Manifests) == 0 {
		return InitResult{}, fmt.Errorf("%s contains no static Pods to import%s", i.manifestDir, formatSkippedFiles(scanned.SkippedFiles))
	}
	repository, err := i.buildRepository(ctx, dir, scanned)
	if err != nil {
		return InitResult{}, fmt.Errorf("%w\nnothing was written", err)
	}
	var mounted []scaffold.MountedFile
	// With --node the manifests may be a copy from another node, so the local files may not belong to them.
	if !i.hasNodeFlag {
		mounted = scaffold.FindMountedFiles(scanned.Manifests)
	}
	if i.withFiles {
		if err := repository.AddFiles(ctx, i.node, mounted); err != nil {
			return InitResult{}, fmt.Errorf("%w\nnothing was written; run init without --with-files", err)
		}
	}
	digest, err := i.verify(ctx, repository, scanned.Manifests)
	if err != nil {
		return InitResult{}, fmt.Errorf("%w\nnothing was written", err)
	}
	if err := repository.Write(dir); err != nil {
		return InitResult{}, fmt.Errorf("write repository: %w", err)
	}
	result := InitResult{
		Dir:              dir,
		Node:             i.node.Name,
		Overlay:          repository.Overlay,
		Digest:           digest,
		Pods:             []string{},
		Values:           append([]string{}, slices.Sorted(maps.Keys(repository.Values))...),
		PatchedPods:      append([]string{}, repository.PatchedPods...),
		OverlayOnlyPods:  append([]string{}, repository.OverlayOnlyPods...),
		AbsentPods:       append([]string{}, repository.AbsentPods...),
		PodsToStart:      repository.PodsToStart,
		PendingPods:      repository.PendingPods,
		Omissions:        repository.Omissions,
		OmissionPatches:  repository.OmissionPatches,
		SkippedFiles:     append([]scaffold.SkippedFile{}, scanned.SkippedFiles...),
		CommentedFiles:   append([]string{}, scanned.CommentedFiles...),
		Downtimes:        findReducibleDowntimes(scanned.Manifests),
		MountedFiles:     mounted,
		ConflictingFiles: scaffold.FindConflictingFiles(repository.Tree(), mounted),

		isExistingRepository: i.into,
		isUpdate:             repository.IsUpdate,
		baseUpgraded:         repository.BaseUpgraded,
		withFiles:            i.withFiles,
		source:               source,
		staticPodURL:         i.staticPodURL,
		nodeConfig:           i.formatNodeConfig(),
	}
	for _, m := range scanned.Manifests {
		result.Pods = append(result.Pods, m.String())
	}
	return result, nil
}

// buildRepository builds the repository in memory.
func (i *initOptions) buildRepository(ctx context.Context, dir string, scanned scaffold.ScanResult) (scaffold.Repository, error) {
	if i.into {
		existing, err := os.OpenRoot(dir) // The root is never closed, because it is read until the command exits.
		if err != nil {
			return scaffold.Repository{}, err
		}
		if err := i.validateLeaveOut(ctx, existing.FS()); err != nil {
			return scaffold.Repository{}, err
		}
		return scaffold.Add(ctx, existing.FS(), i.node, i.agentLabels, scanned.Manifests)
	}
	empty, err := scaffold.IsEmptyDir(dir)
	if err != nil {
		return scaffold.Repository{}, err
	}
	if !empty {
		hint := "choose an empty or nonexistent directory"
		if scaffold.CheckGenerated(os.DirFS(dir)) == nil {
			hint = "to add this node to the existing repository, run: perch init --into " + dir
		}
		return scaffold.Repository{}, fmt.Errorf("%s is not empty; %s", dir, hint)
	}
	return scaffold.New(ctx, i.node, scanned.Manifests)
}

// validateLeaveOut rejects --leave-out for a Pod that the repository already assigns to this node, because the agent would
// remove a manifest that it no longer renders.
func (i *initOptions) validateLeaveOut(ctx context.Context, tree fs.FS) error {
	if len(i.leaveOut) == 0 {
		return nil
	}
	node := nodeselect.Node{Name: i.node.Name, Labels: i.agentLabels}
	set, _ := agent.RenderManifests(ctx, tree, node) //nolint:errcheck // A new node has no Pods, and Add reports other errors.
	for _, file := range i.leaveOut {
		if m := set.Of(file); m != nil {
			return fmt.Errorf("--leave-out %s: %s defines Pod %s for this node; "+
				"run init without this flag, or remove the Pod from the repository first", file, m.Overlay, m)
		}
	}
	return nil
}

// isExpectedChange reports whether the agent would make the change regardless of init. Adding a stand-in is expected,
// because the agent installs it only when it is needed.
func isExpectedChange(repository scaffold.Repository, change manifestdir.Change) bool {
	if change.Action != manifestdir.Add {
		return slices.Contains(repository.PendingPods, change.Pod())
	}
	_, isStandIn := standin.RuleFor(change.New.Pod)
	return isStandIn || slices.Contains(repository.PodsToStart, change.Pod())
}

// verify renders the repository as the agent would and returns the digest. It returns an error if a Pod on this node
// would unexpectedly restart, start or stop.
func (i *initOptions) verify(ctx context.Context, repository scaffold.Repository, scanned render.Manifests) (string, error) {
	set, err := agent.RenderManifests(ctx, repository.Tree(), nodeselect.Node{Name: i.node.Name, Labels: i.agentLabels})
	if i.hasNodeFlag && errors.As(err, new(*nodeselect.NoMatchError)) {
		return "", fmt.Errorf("%w; when using --node, also pass the node's labels with --label KEY=VALUE", err)
	}
	if err != nil {
		return "", err
	}
	scan, err := manifestdir.New(i.manifestDir).Scan()
	if err != nil {
		return "", err
	}
	problems := []error{scan.CheckConflicts(set, nil)}
	for _, change := range scan.Plan(set, nil) {
		if isExpectedChange(repository, change) {
			continue
		}
		e := explain.DescribeChange(change)
		problems = append(problems, fmt.Errorf("%s: rendered Pod %s differs from the running Pod; %s", filepath.Join(i.manifestDir, e.File), e.Pod, e.Reason))
	}
	for _, m := range scanned {
		if set.Of(m.File) == nil {
			problems = append(problems, fmt.Errorf("%s: Pod %s would be missing from the repository", filepath.Join(i.manifestDir, m.File), m))
		}
	}
	return set.Digest(), errors.Join(problems...)
}
