package repocmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/join"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/upgrade"
	"github.com/perch-gitops/perch/internal/shell"
	"github.com/perch-gitops/perch/nodeselect"
)

// NodeResult is the output of perch node add and perch node remove.
type NodeResult struct {
	Files []editedFile `json:"files"`
	// Notes describes the effect on other nodes, and what remains to be edited by hand.
	Notes  []string `json:"notes"`
	DryRun bool     `json:"dryRun"`

	dir    string
	change scaffold.NodeChange
	edit   scaffold.NodeEdit
	// endpointNote is the first of the Notes if it is not empty. The text output starts with it.
	endpointNote string
	// skipped lists the nodes that the wait for the commit leaves out.
	skipped []string
}

const nodeHelp = `

The command edits the fleet file and an existing --etcd-servers list in DIR, and prints the next commands. DIR is the directory
of a fleet file in a clone, and defaults to the one that contains the current directory. If the edit would change anything else
on another node or in another cluster, the command changes nothing, explains why, and exits with code 4.`

// NewNode returns the node command.
func NewNode(o *cli.Options, readEndpoint EndpointReader) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "node",
		Short:   "Add a control-plane node or etcd host to a repository, or remove one",
		Long:    "Edit a fleet repository for a control-plane node or an etcd host that joins or leaves.\nA control-plane node that is replaced under the same name and address needs no edit.",
		Example: "  perch node add cp-4 --ip 192.0.2.14 --replaces cp-3\n  perch node remove cp-3",
	}
	var change scaffold.NodeChange
	add := withNodeEdit(o, readEndpoint, &cobra.Command{
		Use:   "add NAME [DIR]",
		Short: "Edit a fleet repository for a node that will join the control plane",
		Long: `Add a node with the labels, variables and overlays that all control-plane nodes share, or with those of the node that it
replaces. Several additions may share a commit, and the nodes must then join in that order.

kubeadm joins a node only to a cluster with a controlPlaneEndpoint. If your kubeconfig has a client certificate and the
address of a listed node, the command reads that setting from the cluster, and tells you if it is missing.

An etcd host takes two commits. The first lets its member join. Once that is promoted, --joined adds it to --etcd-servers.` + nodeHelp,
		Example: "  perch node add cp-2 --ip 192.0.2.12\n  perch node add cp-4 --ip 192.0.2.14 --replaces cp-3 --var interface=eth1\n  perch node add etcd-4 --ip 192.0.2.24 --etcd-host",
	}, func(name string) (scaffold.NodeChange, error) {
		address, err := netip.ParseAddr(change.Address)
		if err != nil || !address.IsGlobalUnicast() {
			return change, fmt.Errorf("--ip is %q, but must be the IP address of the new node", change.Address)
		}
		change.Address = address.String()
		change.Added.Name = name
		return change, change.Added.Validate()
	})
	add.Flags().StringVar(&change.Address, "ip", "", "`address` of the new node (required)")
	add.Flags().StringVar(&change.Removed, "replaces", "", "`node` to remove in the same commit")
	add.Flags().Var((*sampleVars)(&change.Added.Vars), "var", "node variable as `key=value`; may be repeated")
	add.Flags().BoolVar(&change.IsEtcdHost, "etcd-host", false, "add a host that runs etcd without an API server (default: a control-plane node, or the role of the replaced node)")
	add.Flags().BoolVar(&change.HasJoined, "joined", false, "list an etcd host in --etcd-servers, after its member has been promoted")
	add.MarkFlagsMutuallyExclusive("joined", "replaces")
	add.MarkFlagsMutuallyExclusive("joined", "var")
	cmd.AddCommand(add, withNodeEdit(o, readEndpoint, &cobra.Command{
		Use:     "remove NAME [DIR]",
		Short:   "Edit a fleet repository for a node that has left for good",
		Long:    "Remove a node, and the overlay entries, rollout groups and maintenance windows that name no other one." + nodeHelp,
		Example: "  perch node remove cp-3",
	}, func(name string) (scaffold.NodeChange, error) {
		return scaffold.NodeChange{Removed: name}, nodeselect.Node{Name: name}.Validate()
	}))
	return cli.NewCommandGroup(cmd)
}

func withNodeEdit(
	o *cli.Options, readEndpoint EndpointReader, cmd *cobra.Command, parse func(name string) (scaffold.NodeChange, error),
) *cobra.Command {
	var result NodeResult
	cmd.Args = cobra.RangeArgs(1, 2)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if result.change, err = parse(args[0]); err != nil {
			return cli.WithExitCode(cli.ExitUsage, err)
		}
		if result.dir, _ = findRepositoryDir(); len(args) > 1 {
			result.dir = args[1]
		}
		if err := result.run(cmd.Context()); err != nil {
			return editExitError(err)
		}
		if result.endpointNote = result.checkEndpoint(cmd.Context(), o, readEndpoint); result.endpointNote != "" {
			result.Notes = slices.Insert(result.Notes, 0, result.endpointNote)
		}
		return cli.WrapFailure(o.Print(cmd.OutOrStdout(), result, result.printText))
	}
	cmd.Flags().BoolVar(&result.DryRun, "dry-run", false, "print the edits without changing any file")
	return cli.WithOutputFlag(o, cmd)
}

func (r *NodeResult) run(ctx context.Context) error {
	if err := refuseLegacyLayout(r.dir); err != nil {
		return err
	}
	tree, err := openCluster(ctx, r.dir)
	if err != nil {
		return err
	}
	shared, err := upgrade.FindSharedFiles(ctx, tree.Repository(), tree.Dir())
	if err != nil {
		return err
	}
	pending := edit.NewTree(tree.Files, nil)
	if r.edit, err = scaffold.EditNodes(ctx, pending, r.change); err != nil {
		return &upgrade.RefusalError{Reason: err.Error()}
	}
	names := slices.Sorted(maps.Keys(r.edit.Files))
	if conflict := shared.ExplainConflict(names...); conflict != "" {
		return &upgrade.RefusalError{Reason: conflict + "; give this cluster its own copy of that file"}
	}
	r.Notes = append([]string{}, r.edit.Notes...)
	if r.edit.IsEtcdHost && r.change.Removed != "" {
		r.Notes = append(r.Notes, join.EtcdCAKeyCaution)
	}
	r.Files = []editedFile{}
	for _, name := range names {
		before, _ := fs.ReadFile(tree.Files, name) // The edit has read it.
		r.Files = append(r.Files, editedFile{Path: name, Diff: explain.DiffFile(name, normalizeLineEndings(string(before)), normalizeLineEndings(string(r.edit.Files[name])))})
	}
	if r.DryRun {
		return nil
	}
	pending.Put(r.edit.Files)
	committed := tree.Files
	if head, err := review.OpenRevision(r.dir, "HEAD"); err == nil {
		committed = head.Files
	}
	r.skipped = listSkippedNodes(ctx, committed, pending, r.change)
	return pending.Write(r.dir)
}

func (r NodeResult) printText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	notes := r.Notes
	if r.endpointNote != "" {
		w.Printf("Note: %s.\n\n", sanitizeLine(r.endpointNote))
		notes = notes[1:]
	}
	for _, file := range r.Files {
		w.Printf("%s\n", file.Diff)
	}
	for _, note := range append(notes, "perch does not know a load balancer outside of the repository; update that too") {
		w.Printf("Note: %s.\n", sanitizeLine(note))
	}
	if r.DryRun {
		w.Printf("\nThis was a dry run, and no file was changed.\n")
		return w.Err
	}
	added, removed := r.change.Added.Name, r.change.Removed
	subject := "Add node " + added
	if r.change.HasJoined {
		subject = "Add " + added + " to --etcd-servers"
	}
	if removed != "" {
		command := "kubectl delete node " + removed
		if r.edit.IsEtcdHost {
			member := shell.Quote(sanitizeLine(cmp.Or(r.edit.RemovedMember.Get("name"), removed)))
			command = r.edit.Survivor + "# perch etcd remove-member " + member + "\n  " + command + " --ignore-not-found"
		} else if r.edit.RemovedMember.Name != "" {
			command = r.edit.Survivor + "# perch etcd remove-member " + removed + " --delete-node"
		}
		w.Printf("\nA node that is down stops the rollout, so remove it from the cluster first, unless you already have:\n\n  %s\n", command)
		if subject = "Remove node " + removed; added != "" {
			subject = "Replace node " + removed + " with " + added
		}
	}
	if len(r.Files) > 0 {
		// The commit takes all changes of the cluster, which include an earlier addition and the edits by hand.
		w.Printf("\nCommit and push, and wait for the nodes:\n\n%s", formatChain(
			formatCommitCommand(r.dir, subject, false, []string{"."}), formatGitCommand(r.dir, []string{"push"}), formatWaitCommand(r.dir, r.skipped)))
	}
	if r.edit.IsEtcdHost {
		r.printEtcdHostSteps(w)
	} else if added != "" {
		w.Printf("\nInstall kubeadm and perch on %s, and join it with the COMMIT that the other nodes then run:\n\n%s\n",
			added, join.Steps{Survivor: r.edit.Survivor, Node: added, Commit: "COMMIT", HasExternalEtcd: r.edit.AddedMember.Name == "", NeedsDiscoveryFile: r.edit.NeedsDiscoveryFile})
	}
	return w.Err
}

// printEtcdHostSteps prints the steps that follow the commit. kubeadm's endpoints change together with those of the API servers.
func (r NodeResult) printEtcdHostSteps(w *terminal.Writer) {
	const editKubeadmConfig = "etcd.external.endpoints, which kubeadm uses for joins and upgrades:\n\n  kubectl -n kube-system edit configmap kubeadm-config\n"
	if len(r.edit.OldEndpoints) > 0 {
		w.Printf("\nRemove %s from "+editKubeadmConfig, sanitizeLine(strings.Join(r.edit.OldEndpoints, ", ")))
	}
	switch added := r.change.Added.Name; {
	case r.change.HasJoined:
		w.Printf("\nAdd %s to "+editKubeadmConfig, sanitizeLine(strings.Join(r.edit.NewEndpoints, ", ")))
	case added != "":
		w.Printf("\n%s\n", join.EtcdHostSteps{
			Survivor: r.edit.Survivor,
			Endpoint: r.edit.SurvivingMember.Get("advertise-client-urls"),
			Node:     added,
			PeerURLs: r.edit.AddedMember.List("initial-advertise-peer-urls"),
		})
		if len(r.edit.NewEndpoints) > 0 {
			w.Printf("\nOnce the member is promoted, let the API servers use it:\n\n  perch node add %s %s --ip %s --joined\n", added, shell.Quote(r.dir), r.change.Address)
		}
	}
}
