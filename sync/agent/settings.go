package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	// settingsWaitInterval is the time between the checks of what the settings wait for, such as a pause.
	settingsWaitInterval = 10 * time.Second
	// settingsRetryInterval is the time between the attempts to use settings that do not work.
	settingsRetryInterval = time.Minute
	// probeCheckInterval is how soon the end of a probe is noticed.
	probeCheckInterval = 500 * time.Millisecond
	// maxSettingsReasonBytes bounds the text that is published on the Node.
	maxSettingsReasonBytes = 800
)

// ErrBackupRunning is returned by NodeSettings.Apply, which has then changed nothing.
var ErrBackupRunning = errors.New("a backup is being taken")

// SettingsApplier puts the agent settings of the fleet file into effect, without a restart of the agent.
type SettingsApplier interface {
	// Select returns this node's part of a commit's settings.
	Select(render.AgentSettings) NodeSettings
	// AppliedID returns the ID of the settings in use.
	AppliedID() string
	// NewProbe returns a function that tries the settings in use, within a bounded time and on any goroutine. Its result
	// isRefusal is true for an error that does not pass by itself.
	NewProbe() func(context.Context) (isRefusal bool, err error)
}

// NodeSettings is one node's part of the agent settings of a commit.
type NodeSettings struct {
	// ID covers the settings and their files. It is empty if there are none.
	ID string
	// Overridden lists the settings that are left out, because the node's own file has a value for them.
	Overridden []string
	// Err is set if the settings are invalid. Otherwise, Apply stores and uses them. Neither error has a credential.
	Err   error
	Apply func() error
}

// settingsKeeper decides when the node applies the agent settings of its confirmed commit. It only ever warns, because a
// setting must not keep a fix from the control plane.
type settingsKeeper struct {
	applier  SettingsApplier // If this is nil, the settings are ignored.
	fleet    *fleetLink
	store    *state.Store
	log      logrus.FieldLogger
	warnings *warningSource

	record state.Settings
	saved  state.Settings
	// known holds the settings that record refers to, by ID, as far as this process has polled them.
	known map[string]NodeSettings
	// observed is the last commit that has been passed to observe.
	observed string
	place    nodeselect.Place
	retryAt  time.Time
	probe    *settingsProbe
}

// settingsProbe is a probe that is running, or whose result has not been taken.
type settingsProbe struct {
	id     string
	result chan state.SettingsAttempt
	stop   func()
}

func newSettingsKeeper(a *Agent) *settingsKeeper {
	record := state.ReadSettings(a.Store.Dir())
	k := &settingsKeeper{applier: a.settings.Applier, fleet: a.fleet, store: a.Store, log: a.Log, warnings: a.warnings.newSource(),
		record: record, saved: record, known: map[string]NodeSettings{}}
	if k.applier != nil {
		k.record.AppliedID = k.applier.AppliedID()
	}
	// The cause may have ended with the last process, such as `perch once`, so this one warns only after its own probe.
	if attempt := record.Attempt; attempt.State == state.SettingsFailing && attempt.ID == k.record.AppliedID {
		k.record.Attempt = state.SettingsAttempt{}
	}
	return k
}

// advance takes the next step towards the settings of the confirmed commit. Without a loop that would take the result of
// a probe later, isBlocking makes it wait for that.
func (k *settingsKeeper) advance(ctx context.Context, isBlocking bool) {
	if k.applier == nil || ctx.Err() != nil {
		return
	}
	k.record = k.record.Advance(k.store.State().Confirmed)
	k.record.AppliedID = k.applier.AppliedID() // A service may have failed to start with the stored settings.
	wanted := k.record.Wanted.ID
	if k.probe != nil && k.probe.id != wanted {
		k.stopProbe()
	}
	if k.record.AppliedID != wanted {
		k.apply(ctx)
	}
	if k.record.AppliedID == wanted {
		k.verify(ctx, isBlocking)
	}
	k.save()
	k.warn()
}

// observe notes the settings of a commit before the node applies it. No status can then show the commit with the state of
// earlier settings, not even after a crash.
func (k *settingsKeeper) observe(revision state.Revision) {
	if k.applier == nil || k.observed == revision.Commit {
		return
	}
	k.observed = revision.Commit
	k.place = revision.Place
	stored := k.store.State()
	k.record = k.record.Advance(stored.Confirmed)
	switch change := stored.InProgress; {
	case change != nil && k.record.Next.BelongsTo(&change.To):
		k.record.InProgress = k.record.Next
	case change == nil || !k.record.InProgress.BelongsTo(&change.To):
		k.record.InProgress = nil
	}
	selected := k.applier.Select(revision.AgentSettings)
	wanted := k.record.Wanted
	k.record.Next = nil
	if k.record.InProgress != nil || selected.ID != wanted.ID || !slices.Equal(selected.Overridden, wanted.Overridden) {
		k.record.Next = &state.SettingsVersion{Commit: revision.Commit, ID: selected.ID, Overridden: selected.Overridden}
	}
	maps.DeleteFunc(k.known, func(id string, _ NodeSettings) bool {
		return id != wanted.ID && (k.record.InProgress == nil || id != k.record.InProgress.ID)
	})
	k.known[selected.ID] = selected
	k.save()
}

// apply makes one attempt to use the wanted settings.
func (k *settingsKeeper) apply(ctx context.Context) {
	id := k.record.Wanted.ID
	settings, isKnown := k.known[id]
	k.retryAt = time.Time{}
	if !isKnown { // The agent has restarted. Its next poll brings them, or their successors.
		return
	}
	if settings.Err != nil {
		k.setAttempt(state.SettingsFailed, "they are invalid, so the node keeps its previous ones: "+settings.Err.Error())
		return
	}
	k.retryAt = time.Now().Add(settingsWaitInterval)
	if err := k.checkMayApply(ctx); err != nil {
		result := state.SettingsPending
		if errors.Is(err, rule.ErrPauseHidden) { // That may last, and must not hold up the wait for each later commit.
			result = state.SettingsFailing
		}
		k.setAttempt(result, err.Error())
		return
	}
	err := settings.Apply()
	k.record.AppliedID = k.applier.AppliedID()
	switch {
	case errors.Is(err, ErrBackupRunning):
		k.setAttempt(state.SettingsPending, err.Error())
	case err != nil:
		k.retryAt = time.Now().Add(settingsRetryInterval)
		k.setAttempt(state.SettingsFailed, err.Error())
	default:
		k.log.WithField("commit", sanitize.ShortHash(k.record.Wanted.Commit)).Info("applied the agent settings of the fleet file")
		k.retryAt = time.Time{}
		k.record.Attempt = state.SettingsAttempt{}
	}
}

// checkMayApply returns what the settings wait for. As for a Pod, a pause of an earlier group counts too.
func (k *settingsKeeper) checkMayApply(ctx context.Context) error {
	switch {
	case k.store.Holds().Node != nil:
		return errors.New("the node is held")
	case k.store.State().InProgress != nil:
		return errors.New("a change is in progress")
	}
	for _, group := range append(slices.Clone(k.place.Before), k.place.Group) {
		if group.Pause {
			return fmt.Errorf("the fleet file sets `pause: true` for group %q", group.Name)
		}
		queryCtx, cancel := context.WithTimeout(ctx, pauseQueryTimeout)
		isPaused, err := k.fleet.IsPaused(queryCtx, group.Name)
		cancel()
		if errors.Is(err, rule.ErrPauseHidden) {
			return err
		}
		if err != nil {
			k.log.WithError(err).Debug("failed to check for a pause")
			return errors.New("the cluster has not answered whether the rollout is paused")
		}
		if isPaused {
			return errors.New("the rollout is paused")
		}
	}
	return nil
}

// verify probes the settings in use, until a probe has passed.
func (k *settingsKeeper) verify(ctx context.Context, isBlocking bool) {
	id := k.record.Wanted.ID
	attempt := k.record.Attempt
	hasResult := attempt.ID == id && attempt.State != "" && attempt.State != state.SettingsPending
	if id == "" || (hasResult && attempt.State == state.SettingsApplied) {
		k.retryAt = time.Time{}
		return
	}
	if k.probe == nil {
		if hasResult && time.Now().Before(k.retryAt) {
			return
		}
		k.startProbe(ctx)
	}
	if !hasResult {
		k.setAttempt(state.SettingsPending, "the agent is trying them")
	}
	if !isBlocking && len(k.probe.result) == 0 {
		return
	}
	result := <-k.probe.result
	k.stopProbe()
	if ctx.Err() != nil {
		return
	}
	k.setAttempt(result.State, result.Reason)
	k.retryAt = time.Time{}
	if result.State != state.SettingsApplied {
		k.retryAt = time.Now().Add(settingsRetryInterval)
	}
}

// startProbe runs a probe beside the loop, which a store that hangs must not delay.
func (k *settingsKeeper) startProbe(ctx context.Context) {
	run := k.applier.NewProbe()
	result := make(chan state.SettingsAttempt, 1)
	stop := wait.Go(ctx, func(ctx context.Context) {
		switch isRefusal, err := run(ctx); {
		case err == nil:
			result <- state.SettingsAttempt{State: state.SettingsApplied}
		case isRefusal:
			result <- state.SettingsAttempt{State: state.SettingsFailed, Reason: err.Error()}
		default:
			result <- state.SettingsAttempt{State: state.SettingsFailing, Reason: err.Error()}
		}
	})
	k.probe = &settingsProbe{id: k.record.Wanted.ID, result: result, stop: stop}
}

func (k *settingsKeeper) stopProbe() {
	if k.probe != nil {
		k.probe.stop()
		k.probe = nil
	}
}

// setAttempt keeps the previous reason if the new one differs only in details such as a source port, because each new
// reason costs a write to the Node.
func (k *settingsKeeper) setAttempt(result state.SettingsState, reason string) {
	next := state.SettingsAttempt{ID: k.record.Wanted.ID, State: result, Reason: sanitize.Message(reason, maxSettingsReasonBytes)}
	previous := k.record.Attempt
	if previous.ID != next.ID || previous.State != next.State || normalizeMessage(previous.Reason) != normalizeMessage(next.Reason) {
		k.record.Attempt = next
	}
}

func (k *settingsKeeper) save() {
	// The next sync tries again, and saveRecord reports a failing disk.
	if !reflect.DeepEqual(k.record, k.saved) && state.SaveSettings(k.store.Dir(), k.record) == nil {
		k.saved = k.record
	}
}

func (k *settingsKeeper) warn() {
	status := k.status()
	if status == nil || (status.State != state.SettingsFailed && status.State != state.SettingsFailing) {
		k.warnings.replace()
		return
	}
	k.warnings.replace(state.NewWarnings(state.WarningSettings, lifecycle.Advice{
		Problem: "the agent settings of commit " + sanitize.ShortHash(status.Commit) + " do not work on this node",
		Detail:  status.Reason,
		Fix:     "push a fix, or remove the cause; the agent tries again every minute",
	}))
}

func (k *settingsKeeper) status() *state.SettingsStatus {
	return k.record.Status(k.store.State().Confirmed)
}

// check is the periodic task. It reports whether a sync must follow to publish a new status.
func (k *settingsKeeper) check(ctx context.Context) bool {
	if k.probe == nil && !isDue(k.retryAt) {
		return false
	}
	before := k.status()
	k.advance(ctx, false)
	return !reflect.DeepEqual(before, k.status())
}

func (k *settingsKeeper) dueAt() time.Time {
	if k.probe != nil {
		return time.Now().Add(probeCheckInterval)
	}
	return k.retryAt
}
