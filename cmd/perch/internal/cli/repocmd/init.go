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

// initOptions are the flags of init.
type initOptions struct {
	node      nodeselect.Node   // with the labels that its overlay is for
	labels    map[string]string // all that its agent knows
	manifests string
	into      bool
	leaveOut  []string
	allowed   []string
	named     bool // by the flag
	repair    bool
	files     bool // those that Pods mount go into the repository
	pod       string
	url       string // the kubelet's staticPodURL
}

func NewInit(o *cli.Options, find FindPod) *cobra.Command {
	var i initOptions
	cmd := cli.WithOutput(o, &cobra.Command{
		Use:   "init DIR",
		Short: "Make a fleet repository from this node's manifests",
		Long: `init reads the manifests that the kubelet of this node runs, and makes a fleet repository in DIR: what nodes share in
base, what is one node's alone (its name, its address, and what holds them) in an overlay of its own, and perch.yaml. It
renders the result as the agent will, and compares it with the manifests in place: the first perch run restarts nothing,
or there is no repository. It writes nothing outside DIR, and does not run git.

With --into a further node is added to such a repository; nothing changes for the nodes in it. A node that is in it already is taken in as it
runs now: so the manifests that kubeadm upgrade has written get into the repository. Files, patches, comments and stand-ins that
you wrote are kept. init names the flags and volumes that the repository has and the node runs without.

Secrets do not belong into a repository: a value that looks like one is an error. init names the files that Pods mount from this node. With
--with-files it copies them, as ConfigMaps that no Pod uses yet; files that may hold secrets stay on the node.
Comments of manifests are lost. Addresses do not become the downward API's $(HOST_IP): that would be another Pod, which
restarts. The README.md in the repository says how to do that later.`,
		Example: `  perch init fleet

  # On the second node, in a clone of the repository
  perch init --into fleet

  # On a node that kubeadm has upgraded, in a clone of the repository
  perch init --into fleet

  # A repository that an older perch init has made: base may have longer names than those of nodes' values
  perch init --repair fleet

  # A stand-in for a Pod that the cluster runs on this node
  perch init --pod kube-system/node-local-dns-x7k2p --into fleet

  # From a copy of a node's manifests
  perch init fleet --node cp-1 --manifests ./cp-1/manifests`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if i.repair {
				return repair(cmd, o, args[0])
			}
			if i.pod != "" {
				return standInFor(cmd, o, find, i.pod, args[0], i.allowed)
			}
			if err := errors.Join(i.complete(o.Config), i.apart(args[0])); err != nil {
				return cli.Exit(cli.ExitUsage, err)
			}
			result, err := i.run(cmd.Context(), args[0])
			if err != nil {
				return cli.Failed(err)
			}
			return cli.Failed(o.Print(cmd.OutOrStdout(), result, result.text))
		},
	})
	flags := cmd.Flags()
	flags.StringVar(&i.node.Name, "node", "", "the node's `name` (default: the kubelet's)")
	flags.StringToStringVarP(&i.node.Labels, "label", "l", nil, "have the overlay wait for a label, as `key=value`, that the agent's configuration gives the node; may be repeated")
	flags.StringVar(&i.manifests, "manifests", "/etc/kubernetes/manifests", "the kubelet's staticPodPath, or a copy of that `folder`")
	flags.StringVar(&i.url, "static-pod-url", "", "take over the Pods that the kubelet has from its staticPodURL, too")
	flags.BoolVar(&i.into, "into", false, "add this node to the repository that is in DIR, or take in what it runs now")
	flags.BoolVar(&i.repair, "repair", false, "have components/node-values of the repository in DIR find whole names only, and do nothing else")
	cmd.MarkFlagsMutuallyExclusive("repair", "into")
	flags.BoolVar(&i.files, "with-files", false, "make ConfigMaps of the files that Pods mount from this node")
	for _, other := range []string{"repair", "into", "node"} { // the files are those of this machine, and each further node may have others
		cmd.MarkFlagsMutuallyExclusive("with-files", other)
	}
	flags.StringArrayVar(&i.leaveOut, "leave-out", nil, "leave a `file` of the manifests to the kubelet alone; may be repeated")
	flags.StringArrayVar(&i.allowed, "allow-secrets", nil, "take over a value that looks like a secret, as the error names it: `FILE:FIELD`; may be repeated")
	flags.StringVar(&i.pod, "pod", "", "with --into, make a stand-in for a normal Pod that runs on this node, as `NAMESPACE/NAME`, and do nothing else")
	for _, other := range []string{"repair", "with-files", "node", "label", "manifests", "static-pod-url", "leave-out"} {
		cmd.MarkFlagsMutuallyExclusive("pod", other)
	}
	return cmd
}

// complete sets what the flags leave out. This node's labels decide which other overlays are for it. Its agent may have no configuration yet.
func (i *initOptions) complete(configuration string) error {
	i.labels = map[string]string{}
	if i.named = i.node.Name != ""; !i.named {
		agents, _ := config.Check(configuration, nil) //nolint:errcheck // what is valid counts
		maps.Copy(i.labels, agents.Node.Labels)
		name, err := config.NodeName()
		if err != nil {
			return fmt.Errorf("the node's name: %w; give it with --node", err)
		}
		i.node.Name = name
	}
	maps.Copy(i.labels, i.node.Labels)
	return i.node.Validate()
}

// apart refuses a folder that the kubelet reads.
func (i *initOptions) apart(folder string) error {
	inside, err := filepath.Abs(folder)
	if err != nil {
		return err
	}
	manifests, _ := os.Stat(i.manifests)
	for path := inside; ; path = filepath.Dir(path) {
		if at, err := os.Stat(path); err == nil && os.SameFile(at, manifests) {
			return fmt.Errorf("%s lies in %s, which the kubelet reads; name a folder elsewhere", folder, i.manifests)
		}
		if path == filepath.Dir(path) {
			return nil
		}
	}
}

func (i *initOptions) run(ctx context.Context, folder string) (_ Initialised, err error) {
	from := i.manifests
	if i.url != "" {
		both, err := scaffold.MergeSources(ctx, i.manifests, i.url)
		defer os.RemoveAll(both) //nolint:errcheck // it is a copy
		if err != nil {
			return Initialised{}, fmt.Errorf("%w\nnothing was written", err)
		}
		i.url = scaffold.RedactURL(i.url)
		from, i.manifests = i.manifests+" and "+i.url, both
		defer func() {
			if err != nil { // the copy is gone by then
				err = errors.New(strings.ReplaceAll(err.Error(), both+string(filepath.Separator), "(the folder or the URL) "))
			}
		}()
	}
	if _, err := os.Stat(i.manifests); errors.Is(err, fs.ErrNotExist) {
		return Initialised{}, fmt.Errorf("%w; name the folder from which this node's kubelet reads static Pods: --manifests FOLDER", err)
	}
	found, err := scaffold.ScanDir(i.manifests, i.node.Name, i.leaveOut)
	if err != nil {
		return Initialised{}, err
	}
	if err := scaffold.CheckSecrets(i.manifests, found.Manifests, i.allowed); err != nil {
		return Initialised{}, err
	}
	if len(found.Manifests) == 0 {
		return Initialised{}, fmt.Errorf("%s holds no static Pod to take over%s", i.manifests, leftOut(found.SkippedFiles))
	}
	repository, err := i.make(ctx, folder, found)
	if err != nil {
		return Initialised{}, fmt.Errorf("%w\nnothing was written", err)
	}
	var mounted []scaffold.MountedFile
	if !i.named { // else the manifests may be a copy of another node's
		mounted = scaffold.FindMountedFiles(found.Manifests)
	}
	if i.files {
		if err := repository.AddFiles(ctx, i.node, mounted); err != nil {
			return Initialised{}, fmt.Errorf("%w\nnothing was written; run init without --with-files", err)
		}
	}
	digest, err := i.verify(ctx, repository, found.Manifests)
	if err != nil {
		return Initialised{}, fmt.Errorf("%w\nnothing was written", err)
	}
	if err := repository.Write(folder); err != nil {
		return Initialised{}, fmt.Errorf("write the repository: %w", err)
	}
	result := Initialised{Folder: folder, Node: i.node.Name, Overlay: repository.Overlay, Digest: digest,
		Pods: []string{}, Values: append([]string{}, slices.Sorted(maps.Keys(repository.Values))...),
		Patched: append([]string{}, repository.PatchedPods...), Own: append([]string{}, repository.OverlayOnlyPods...), Starts: repository.PodsToStart, Absent: append([]string{}, repository.AbsentPods...),
		Pending: repository.PendingPods, Omissions: repository.Omissions, OmissionPatches: repository.OmissionPatches,
		LeftOut: append([]scaffold.SkippedFile{}, found.SkippedFiles...), Comments: append([]string{}, found.CommentedFiles...), added: i.into, renewed: repository.IsUpdate, moved: repository.BaseUpgraded, from: from, url: i.url, agents: i.agents(),
		Downtimes: shortenable(found.Manifests), Files: mounted, OtherFiles: scaffold.FindConflictingFiles(repository.Tree(), mounted), withFiles: i.files}
	for _, m := range found.Manifests {
		result.Pods = append(result.Pods, m.String())
	}
	return result, nil
}

// make builds the repository in memory.
func (i *initOptions) make(ctx context.Context, folder string, found scaffold.ScanResult) (scaffold.Repository, error) {
	if i.into {
		existing, err := os.OpenRoot(folder) // and never closed: the repository is read until the end
		if err != nil {
			return scaffold.Repository{}, err
		}
		if err := i.checkLeftOut(ctx, existing.FS()); err != nil {
			return scaffold.Repository{}, err
		}
		return scaffold.Add(ctx, existing.FS(), i.node, i.labels, found.Manifests)
	}
	empty, err := scaffold.IsEmptyDir(folder)
	if err != nil {
		return scaffold.Repository{}, err
	}
	if !empty {
		hint := "name a folder that is empty or not there"
		if scaffold.CheckGenerated(os.DirFS(folder)) == nil {
			hint = "to add this node to the repository in it: perch init --into " + folder
		}
		return scaffold.Repository{}, fmt.Errorf("%s is not empty; %s", folder, hint)
	}
	return scaffold.New(ctx, i.node, found.Manifests)
}

// checkLeftOut refuses to leave out a Pod that the repository has for this node: the agent would remove a manifest that it no longer renders.
func (i *initOptions) checkLeftOut(ctx context.Context, tree fs.FS) error {
	if len(i.leaveOut) == 0 {
		return nil
	}
	set, _ := agent.RenderManifests(ctx, tree, nodeselect.Node{Name: i.node.Name, Labels: i.labels}) //nolint:errcheck // a new node has no Pods, and Add reports other errors
	for _, file := range i.leaveOut {
		if m := set.Of(file); m != nil {
			return fmt.Errorf("--leave-out %s: %s has Pod %s for this node; run init without this flag, or remove the Pod from the repository first", file, m.Overlay, m)
		}
	}
	return nil
}

// isExpectedChange reports whether the agent would make a change without init, too. It installs a stand-in only when that is needed.
func isExpectedChange(repository scaffold.Repository, change manifestdir.Change) bool {
	if change.Action != manifestdir.Add {
		return slices.Contains(repository.PendingPods, change.Pod())
	}
	_, isStandIn := standin.Of(change.New.Pod)
	return isStandIn || slices.Contains(repository.PodsToStart, change.Pod())
}

// verify renders the repository as the agent will. It returns an error if a Pod on this node would restart, start or stop.
func (i *initOptions) verify(ctx context.Context, repository scaffold.Repository, found render.Manifests) (string, error) {
	set, err := agent.RenderManifests(ctx, repository.Tree(), nodeselect.Node{Name: i.node.Name, Labels: i.labels})
	if i.named && errors.As(err, new(*nodeselect.NoMatchError)) {
		return "", fmt.Errorf("%w; and with --node, give init these labels too: --label KEY=VALUE", err)
	}
	if err != nil {
		return "", err
	}
	scan, err := manifestdir.New(i.manifests).Scan()
	if err != nil {
		return "", err
	}
	problems := []error{scan.InTheWay(set, nil)}
	for _, change := range scan.Plan(set, nil) {
		if isExpectedChange(repository, change) {
			continue
		}
		e := explain.Of(change)
		problems = append(problems, fmt.Errorf("%s: Pod %s would be another one than the one that runs; %s", filepath.Join(i.manifests, e.File), e.Pod, e.Why))
	}
	for _, m := range found {
		if set.Of(m.File) == nil {
			problems = append(problems, fmt.Errorf("%s: Pod %s would be missing from the repository", filepath.Join(i.manifests, m.File), m))
		}
	}
	return set.Digest(), errors.Join(problems...)
}
