package checks

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/systemd"
	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/clusterdir"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/state"
)

// Options holds the inputs of Inspect.
type Options struct {
	// ConfigPath is the path of the agent configuration.
	ConfigPath string
	// Content, if not nil, replaces the content of that file.
	Content []byte
	// Version is the version of perch, which is reported to the API server.
	Version string
	// GrantsAccess is true if the caller gives the service access to Node.ForeignDirs, which are then no problem.
	GrantsAccess bool
	// CreatesKey is true if the caller creates the only file in secrets.identities, whose absence is then no problem.
	CreatesKey bool
	// OnFetchProgress, if not nil, receives the progress of the fetch.
	OnFetchProgress func(received, total int)
}

// Node holds the facts that the checks evaluate.
type Node struct {
	Config config.AgentConfiguration
	// ConfigErr is set if the agent configuration is missing or invalid. No other facts are collected in that case.
	ConfigErr error
	// ForeignDirs lists the directories of Kubernetes that the service cannot write to, because another user owns them.
	ForeignDirs []string

	options Options
	// hostProblems lists the settings that are valid but do not work on this machine.
	hostProblems strictyaml.Problems
	// accessProblems lists the directories that the service cannot write to.
	accessProblems strictyaml.Problems
	// unit is nil if no systemd unit uses the agent configuration.
	unit *systemd.Unit
	// installed holds the manifests in the manifest directory, including unmanaged ones.
	installed render.Manifests

	// commit is nil if fetchErr or stateErr is set.
	commit   *gitsrc.Commit
	fetchErr error
	// controlPlaneNodes is the number of control plane nodes in the fleet file of that commit.
	controlPlaneNodes int
	// revision is nil unless the commit was rendered for this node.
	revision  *state.Revision
	renderErr error
	// clusters lists the directories of the repository's fleet files, if that of this node is missing.
	clusters []string
	// preview is nil unless the revision was compared with the manifest directory.
	preview *rollout.Preview
	// stateErr is set if the state or the manifest directory is unreadable.
	stateErr error
	// hasOpenChange is true if the agent is in the middle of a change, or would resume one.
	hasOpenChange bool
	// live is nil if health checks are disabled or the kubelet's settings are unknown.
	live *health.Report
	// prober is set together with live. It needs no open connection.
	prober clusterchecks.Prober
	// roomErr is set together with live, if a rehearsal would find no room.
	roomErr error
}

// Inspect reads the agent configuration, fetches and renders the newest commit, and observes the node. Failures are
// recorded for the checks to report. It returns an error only if the context is canceled or a temporary file remains.
func Inspect(ctx context.Context, o Options) (*Node, error) {
	n := &Node{options: o}
	n.loadConfig(ctx)
	if n.ConfigErr != nil {
		return n, ctx.Err()
	}
	if scan, err := manifestdir.New(n.Config.Kubelet.StaticPodPath).Scan(); err == nil {
		n.installed = scan.Pods()
	}
	return n, errors.Join(n.simulateSync(ctx), ctx.Err())
}

func (n *Node) loadConfig(ctx context.Context) {
	path, content := n.options.ConfigPath, n.options.Content
	if content == nil {
		if content, n.ConfigErr = os.ReadFile(path); n.ConfigErr != nil { //nolint:gosec // The operator selects the file.
			return
		}
	}
	n.unit, _ = systemd.Find(ctx, path) // The agent also works without systemd.
	n.Config, n.hostProblems, n.ConfigErr = config.CheckContent(path, content)
	if n.options.CreatesKey {
		n.hostProblems = slices.DeleteFunc(n.hostProblems, func(p strictyaml.Problem) bool {
			return strings.HasPrefix(p.Field, secretsFields)
		})
	}
	if n.ConfigErr != nil || n.unit == nil {
		return
	}
	checkWritable := config.NewServiceWriteCheck(ctx)
	n.accessProblems = config.CheckDirectories(n.Config, func(dir string) error {
		err := checkWritable(dir)
		if errors.Is(err, syscall.EACCES) && slices.Contains(n.Config.ListKubernetesDirs(), dir) {
			n.ForeignDirs = append(n.ForeignDirs, dir)
		}
		// The capability opens all directories, and those of Kubernetes come first.
		if errors.Is(err, syscall.EACCES) && n.willHaveAccess() {
			return nil
		}
		return err
	})
	for i, problem := range n.accessProblems {
		n.accessProblems[i].Line = strictyaml.FindLine(content, problem.Field)
	}
}

// willHaveAccess reports whether the caller is about to let the service write to the directories of other users.
func (n *Node) willHaveAccess() bool { return n.options.GrantsAccess && len(n.ForeignDirs) > 0 }

// simulateSync runs a read-only agent up to the point at which it would start a change.
func (n *Node) simulateSync(ctx context.Context) error {
	c := n.Config
	hasKubelet := c.Kubelet.StaticPodPath != ""
	if !hasKubelet || c.Kubelet.Healthz == "" {
		c.Health.Mode = config.HealthNone // The repository can be checked before the kubelet is set up.
	}
	log := logrus.New()
	log.SetOutput(io.Discard)
	assembled, err := assembly.Assemble(c, assembly.Options{Version: n.options.Version, Log: log, ReadOnly: true, OnFetchProgress: n.options.OnFetchProgress})
	if err != nil {
		n.stateErr = err
		return nil //nolint:nilerr // The checks report the error.
	}
	n.hasOpenChange = assembled.Agent.Store.State().InProgress != nil

	poller := assembled.Agent.Poller
	poller.Source = recordingSource{Source: poller.Source, node: n}
	switch polled := poller.Poll(ctx); {
	case polled.Err == nil:
		n.revision = &polled.Revision
		n.controlPlaneNodes = countControlPlaneNodes(clusterdir.Open(n.commit.FS(), c.Source.Path))
	case n.commit != nil:
		n.renderErr = polled.Err
		if errors.Is(n.renderErr, fs.ErrNotExist) {
			n.clusters = listClusters(n.commit.FS())
		}
	case n.fetchErr == nil:
		n.stateErr = polled.Err
	}
	if n.revision != nil && hasKubelet {
		preview, err := assembled.Agent.Rollout.Preview(ctx, *n.revision, c.Drift == config.DriftReport)
		n.stateErr = err
		if err == nil {
			n.preview = &preview
		}
	}
	if assembled.Report != nil {
		if live, err := assembled.Report(ctx, n.installed); err == nil { // It fails only if the context is canceled.
			n.live = &live
			n.prober = assembled.Agent.Rollout.Prober()
			n.roomErr = assembled.Runner.CheckRoom(ctx, n.listControlPlanePods())
		}
	}
	return assembled.Close()
}

func listClusters(repository fs.FS) []string {
	dirs, _ := clusterdir.Find(repository) //nolint:errcheck // The list is only advice.
	for i, dir := range dirs {
		dirs[i] = cmp.Or(dir, ".")
	}
	return dirs
}

// recordingSource stores the result of each fetch in a Node, because a poll does not expose it.
type recordingSource struct {
	agent.Source
	node *Node
}

func (s recordingSource) Fetch(ctx context.Context, after gitsrc.Accepted) (*gitsrc.Commit, error) {
	s.node.commit, s.node.fetchErr = s.Source.Fetch(ctx, after)
	return s.node.commit, s.node.fetchErr
}

// HasCommit reports whether the repository provided a commit that this node accepts.
func (n *Node) HasCommit() bool { return n.commit != nil }

// CanRunAgent reports whether the agent would start, which requires usable kubelet settings.
func (n *Node) CanRunAgent() bool {
	_, err := config.Parse(n.options.ConfigPath, n.Config.Raw)
	return err == nil
}

// These prefixes select the problems of the agent configuration that have their own check.
const (
	kubeletFields = "kubelet."
	secretsFields = "secrets."
)

// describeHostProblems returns one line for each problem whose field matches, or "" if there is none.
func (n *Node) describeHostProblems(matches func(field string) bool) string {
	var lines []string
	for _, problem := range n.hostProblems {
		if matches(problem.Field) {
			lines = append(lines, problem.StringWithFile(n.options.ConfigPath))
		}
	}
	return strings.Join(lines, "\n")
}

func hasPrefix(prefix string) func(string) bool {
	return func(field string) bool { return strings.HasPrefix(field, prefix) }
}

// findWarnings converts the agent's warnings of the given kinds to results.
func (n *Node) findWarnings(kinds ...state.WarningKind) []Result {
	if n.preview == nil {
		return nil
	}
	return convertWarnings(n.preview.Warnings, kinds...)
}

func convertWarnings(warnings []state.Warning, kinds ...state.WarningKind) (results []Result) {
	for _, warning := range warnings {
		if slices.Contains(kinds, warning.Kind) {
			results = append(results, warn(warning.Problem(), cmp.Or(warning.Fix, "see `perch status`")))
		}
	}
	return results
}
