package assembly

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"reflect"
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/agentsettings"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/commitstatus"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/backup"
)

// incompleteSettingsID is the ID of settings that are not stored whole, or only partly in use. No commit has it, so the agent
// applies the wanted settings again.
const incompleteSettingsID = "incomplete"

// errNeedsService is no refusal, because it ends when the service starts.
var errNeedsService = errors.New("`perch once` serves no metrics and sends no notifications; " +
	"run `systemctl enable --now perch`, or remove this node from their entry in `agents`")

// settingsApplier connects the agent settings of the fleet file to the services of a node. It implements
// agent.SettingsApplier.
type settingsApplier struct {
	node      *Node
	appliedID string
}

func newSettingsApplier(n *Node) *settingsApplier {
	if n.config.CheckGitFiles() != nil {
		return &settingsApplier{node: n, appliedID: incompleteSettingsID}
	}
	return &settingsApplier{node: n, appliedID: n.config.GitSettingsID}
}

// effectiveConfig returns the configuration with the settings from Git that are in use now. Any goroutine may call it.
func (n *Node) effectiveConfig() config.AgentConfiguration {
	if c := n.withSettings.Load(); c != nil {
		return *c
	}
	return n.config
}

func (s *settingsApplier) AppliedID() string { return s.appliedID }

func (s *settingsApplier) Select(source render.AgentSettings) agent.NodeSettings {
	c := s.node.config
	entries, err := agentsettings.Parse(source)
	if err != nil {
		return agent.NodeSettings{ID: hashSettings(source.Text, source.Files), Err: err}
	}
	settings, overridden := c.OmitOverridden(agentsettings.Select(entries, c.Node))
	files := map[string]render.AgentFile{}
	for _, file := range settings.ListFiles() {
		files[path.Clean(*file.Name)] = source.Files[path.Clean(*file.Name)]
	}
	git := config.GitSettings{Settings: settings}
	if !reflect.ValueOf(settings).IsZero() {
		text, err := json.Marshal(settings)
		if err != nil {
			return agent.NodeSettings{ID: hashSettings(source.Text, source.Files), Err: err}
		}
		git.ID = hashSettings(text, files)
	}
	return agent.NodeSettings{ID: git.ID, Overridden: overridden, Apply: func() error { return s.apply(git, files) }}
}

// hashSettings covers the recipients of each file, because `sops updatekeys` is the fix for a node that cannot decrypt it.
func hashSettings(text []byte, files map[string]render.AgentFile) string {
	hash := sha256.New()
	hash.Write(text)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		hash.Write(fmt.Appendf(nil, "\x00%s\x00%x", name, sha256.Sum256(files[name].Content)))
	}
	return fmt.Sprintf("%.8x", hash.Sum(nil))
}

// apply switches the node's services to other settings, and stores those. It prepares everything that can fail first, so
// that the node uses either all new settings or all previous ones.
func (s *settingsApplier) apply(git config.GitSettings, files map[string]render.AgentFile) error {
	n := s.node
	previous := n.effectiveConfig()
	dir := settingsDir{path: previous.GitSettingsDir(), identities: previous.Secrets.Identities}
	defer func() {
		if err := dir.removeUnusedFiles(n.effectiveConfig()); err != nil {
			n.options.Log.WithError(err).Warn("failed to remove the credentials of earlier agent settings")
		}
	}()
	git, next, err := dir.prepare(previous, git, files)
	if err != nil {
		return fmt.Errorf("the node keeps its previous settings: %w", err)
	}
	listener, err := n.metrics.prepare(next)
	if err != nil {
		return fmt.Errorf("the node keeps its previous settings: %w", err)
	}
	if !n.setBackupCopies(next.Backup) {
		return errors.Join(agent.ErrBackupRunning, listener.discard())
	}
	n.withSettings.Store(&next)
	n.metrics.switchTo(listener)
	if !reflect.DeepEqual(previous.Notifications, next.Notifications) {
		if n.cluster != nil {
			n.cluster.SetReporterID(commitstatus.ReporterID(next.Notifications))
		}
		n.notifications.restart()
	}
	if err := dir.save(git); err != nil {
		s.appliedID = incompleteSettingsID
		return fmt.Errorf("the node uses them, but would lose them at a restart: %w", err)
	}
	s.appliedID = git.ID
	return nil
}

func (s *settingsApplier) NewProbe() func(context.Context) (bool, error) {
	c := s.node.effectiveConfig()
	lacksMetrics := slices.Contains(c.FromGit, "metrics.listen") && s.node.metrics == nil
	lacksNotifications := slices.Contains(c.FromGit, "notifications") && s.node.notifications == nil
	return func(ctx context.Context) (bool, error) {
		err := s.node.probeDestinations(ctx, c.Backup)
		if err == nil && (lacksMetrics || lacksNotifications) {
			return false, errNeedsService
		}
		return backup.IsRefusal(err), err
	}
}
