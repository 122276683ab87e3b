// Package control executes operator commands on a node, whether or not an agent is running.
//
// A hold is a durable file that the agent reads before each decision, so hold, release and rollback need neither an
// agent nor its lock. Their results report only what was recorded, and do not guarantee that the agent has acted on it.
package control

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/user"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
	"k8s.io/utils/ptr"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/state"
)

// Node executes commands against a node's stored state.
type Node struct {
	Dir      string // Dir is the state directory (state.dir).
	HoldFile string // HoldFile is the path of a file that holds the node while it exists.
	Operator string // Operator is the name of the user who runs the commands.
}

// CurrentUser returns the name of the user who runs this program. Under sudo, it returns the invoking user.
func CurrentUser() string {
	if name := os.Getenv("SUDO_USER"); name != "" {
		return name
	}
	self, err := user.Current()
	if err != nil {
		return ""
	}
	return self.Username
}

// CommandResult is the result of a command.
type CommandResult struct {
	Message string        `json:"message"`
	Holds   state.Holds   `json:"holds"`
	Target  *state.Origin `json:"target,omitempty"` // Target is the revision that the node should now run.
	Retried []string      `json:"retried,omitempty"`
}

// ConflictError means that a command was not executed because it would not have the intended effect.
type ConflictError struct{ Reason string }

func (e *ConflictError) Error() string { return e.Reason }

// maxReasonBytes limits the length of a reason.
const maxReasonBytes = 200

// Hold blocks new changes on the node or, if pod is set, the changes that affect that Pod. pod has the form
// namespace/name, and the namespace defaults to kube-system.
func (n Node) Hold(pod, reason string) (CommandResult, error) {
	reason = sanitize.Text(reason, maxReasonBytes)
	if pod == "" {
		return n.holdNode(reason, false)
	}
	pod, err := n.resolvePod(pod)
	if err != nil {
		return CommandResult{}, err
	}
	return n.updateHolds(func(h *state.Holds) {
		if h.Pods == nil {
			h.Pods = map[string]state.Hold{}
		}
		h.Pods[pod] = n.newHold(h.Pods[pod], reason)
	}, fmt.Sprintf("held: changes that affect Pod %s will not start until you run `perch release --pod %s`", pod, pod))
}

// HoldAfterRestore holds the node, but lets its stand-ins run, without which the API server may stay unreachable.
func (n Node) HoldAfterRestore() error {
	_, err := n.holdNode("a restore of etcd also rewinds the fleet's pauses and blocks", true)
	return err
}

// holdNode holds the node. It also cancels a rollback that has not started or has failed, which would otherwise start
// later.
func (n Node) holdNode(reason string, keepsStandIns bool) (CommandResult, error) {
	// The error is ignored because it must be possible to hold a node whose state is corrupt.
	stored, _ := state.Read(n.Dir)
	canceled := ""
	result, err := n.updateHolds(func(h *state.Holds) {
		previous := ptr.Deref(h.Node, state.Hold{})
		if previous.Revision != "" && !stored.IsConvergingTo(previous.Revision) {
			canceled = state.Origin{Digest: previous.Revision}.Short()
			previous = state.Hold{}
		}
		hold := n.newHold(previous, reason)
		hold.Revision = previous.Revision
		hold.Overrides = previous.Overrides
		hold.KeepsStandIns = keepsStandIns
		hold.IsManual = previous.Revision != ""
		h.Node = &hold
	}, "held: no new changes will start on this node until you run `perch release`; a change in progress will still finish or roll back")
	if err != nil {
		return result, fmt.Errorf("%w; to hold the node anyway, run: touch %s", err, n.HoldFile)
	}
	if hold := result.Holds.Node; hold != nil && hold.File != "" {
		result.Message += fmt.Sprintf("; %s also holds the node, so remove that file before the release", hold.File)
	}
	if canceled != "" {
		result.Message += fmt.Sprintf("; canceled the pending rollback to %s", canceled)
	}
	return result, nil
}

// newHold returns a new hold. If reason is empty, it keeps the reason, operator and time of the previous hold.
func (n Node) newHold(previous state.Hold, reason string) state.Hold {
	if reason == "" && !previous.Since.IsZero() {
		return state.Hold{Reason: previous.Reason, Operator: previous.Operator, Since: previous.Since}
	}
	return state.Hold{Reason: reason, Operator: n.Operator, Since: state.Now()}
}

// Release removes the hold on the node or on a Pod. It returns an error if there is no such hold, or if a hold file
// exists, which only its owner should remove.
func (n Node) Release(pod string) (CommandResult, error) {
	holds := state.ReadHolds(n.Dir, n.HoldFile)
	if pod != "" {
		name := qualifyPodName(pod)
		hold := holds.Node
		isUnreadable := hold != nil && hold.File != "" && hold.File != n.HoldFile
		if isUnreadable {
			return CommandResult{}, &ConflictError{fmt.Sprintf("cannot determine whether Pod %s is held: %s", name, hold.Reason)}
		}
		if _, held := holds.Pods[name]; !held {
			others := strings.Join(slices.Sorted(maps.Keys(holds.Pods)), ", ")
			return CommandResult{}, &ConflictError{fmt.Sprintf("Pod %s is not held; held Pods: %s", name, cmp.Or(others, "none"))}
		}
		return n.updateHolds(func(h *state.Holds) { delete(h.Pods, name) }, fmt.Sprintf("released Pod %s", name))
	}
	message := "released: the node will follow Git again from the next sync"
	switch {
	case holds.Maintenance != nil: // The command can be repeated to wait for the node.
		message = releasedFromMaintenance
	case holds.Node == nil:
		return CommandResult{}, &ConflictError{"this node is not held"}
	}
	result, err := n.updateHolds((*state.Holds).ReleaseNode, message)
	if err != nil {
		return result, err
	}
	if remaining := result.Holds.Node; remaining != nil && remaining.File != "" {
		return result, &ConflictError{fmt.Sprintf("the node is still %s; remove %s", remaining, remaining.File)}
	}
	result.Message += DescribeKeptRollback(result.Holds)
	return result, nil
}

// Rollback holds the node at a stored revision, identified by a prefix of its digest or commit. If to is empty, it
// selects the revision of the current hold or, failing that, the previous revision, but only if that undoes the last push.
// The request is durable when Rollback returns, and the agent then applies it.
func (n Node) Rollback(to, reason string, overrides []nodeselect.Override) (CommandResult, error) {
	stored, err := state.Read(n.Dir)
	if err != nil {
		return CommandResult{}, err
	}
	target, err := n.selectTarget(stored, to)
	if err != nil {
		return CommandResult{}, err
	}
	if objection := n.objectToPrevious(stored, to, target); objection != "" {
		return CommandResult{}, &ConflictError{"nothing was changed: " + objection}
	}
	message := fmt.Sprintf(pendingRollbackFormat, target.Short(), target.ShortCommit())
	if isRunning(stored, target) {
		message = fmt.Sprintf("nothing was undone: the node already runs revision %s of commit %s; it will stay and be held there until you run `perch release`", target.Short(), target.ShortCommit())
	}
	reason = sanitize.Text(reason, maxReasonBytes)
	result, err := n.updateHolds(func(h *state.Holds) {
		var previous state.Hold
		if h.Node != nil && h.Node.Revision == target.Digest {
			previous = *h.Node
		}
		hold := n.newHold(previous, reason)
		hold.Revision = target.Digest
		hold.Overrides = guard.StoredOverrides(overrides, nil)
		if len(overrides) == 0 {
			hold.Overrides = previous.Overrides
		}
		hold.Reason = cmp.Or(hold.Reason, "rollback requested")
		// Resetting the time makes the agent retry a rollback that was attempted before this command.
		hold.Since = state.Now()
		h.Node = &hold
	}, message)
	result.Target = &target
	namesOtherCommit := !strings.HasPrefix(target.Digest, to) && !strings.HasPrefix(target.Commit, to)
	switch commits := stored.Facts.Revision(target.Digest).Commits; {
	case namesOtherCommit:
		result.Message += fmt.Sprintf("; commit %.12s has the same Pods", to)
	case len(commits) > 0 && commits[len(commits)-1] != target.Commit:
		result.Message += fmt.Sprintf("; the later commit %.12s has the same Pods", commits[len(commits)-1])
	}
	if regression := n.findRegression(stored); regression != nil && regression.Digest != target.Digest {
		result.Message += fmt.Sprintf("; commit %s is suspect, so the rollback blocks it until you push a fix or run `perch retry`", stored.Confirmed.ShortCommit())
	}
	return result, err
}

// selectTarget returns the revision that a rollback restores, or a ConflictError if the rollback cannot start.
func (n Node) selectTarget(stored state.State, to string) (state.Origin, error) {
	held := state.ReadHolds(n.Dir, n.HoldFile).Node
	if to == "" && held != nil {
		to = held.Revision // Repeating the command must not undo the first rollback.
	}
	isExplicit := to != ""
	if !isExplicit {
		if to = stored.PreviousDigest(); to == "" {
			return state.Origin{}, &ConflictError{"nothing was changed: the previous revision is unknown, or the last commit only adopted Pods that were " +
				"already running; specify one of the revisions from `perch history`"}
		}
	}
	target, err := state.FindRevision(n.Dir, to)
	switch isNotFound := errors.As(err, new(*state.NotFoundError)); {
	case isNotFound && isExplicit:
		return state.Origin{}, &ConflictError{err.Error()}
	case isNotFound:
		return state.Origin{}, &ConflictError{"no revision to roll back to: the previous Pods were not managed by perch, or their revision is no longer " +
			"stored; specify one of the revisions from `perch history`"}
	case err != nil:
		return state.Origin{}, err
	}
	isHeldByFile := held != nil && held.File == n.HoldFile && n.HoldFile != ""
	if isHeldByFile {
		return state.Origin{}, &ConflictError{fmt.Sprintf("the node is %s, which also prevents rollbacks; remove the file first", held)}
	}
	if err := verifyStoredRevision(n.Dir, target); err != nil {
		return state.Origin{}, &ConflictError{fmt.Sprintf("revision %s cannot be restored: %v; run `perch history` to list the other stored revisions", target.Short(), err)}
	}
	if rejection := stored.Rejection(target.Digest); rejection != nil {
		return state.Origin{}, &ConflictError{fmt.Sprintf("revision %s is blocked on this node; to use it anyway, run `perch retry %s`. Rollback reason: %s", target.Short(), target.Short(), rejection.Reason)}
	}
	change := stored.InProgress
	isAutoRollback := change != nil && change.IsRollingBack() && !change.Rollback.Blameless
	if isAutoRollback && change.To.Digest == target.Digest {
		return state.Origin{}, &ConflictError{fmt.Sprintf("the node is currently rolling back revision %s: %s; to use it anyway, wait for the rollback to finish, then run `perch retry %s`", target.Short(), change.Rollback.Describe(), target.Short())}
	}
	return target, nil
}

// isRunning reports whether a revision is confirmed, and no change is in progress.
func isRunning(stored state.State, revision state.Origin) bool {
	return stored.InProgress == nil && stored.IsConvergingTo(revision.Digest)
}

// verifyStoredRevision returns an error if a stored revision is corrupt, in which case a rollback to it must not start.
func verifyStoredRevision(dir string, target state.Origin) error {
	store, err := state.OpenReadOnly(dir)
	if err != nil {
		return err
	}
	_, err = store.Load(target.Digest)
	return err
}

// FindRetriable returns the rolled-back and suspect revisions whose digest starts with prefix. An empty prefix selects all of them.
func (n Node) FindRetriable(prefix string) (digest string, result CommandResult, err error) {
	stored, err := state.Read(n.Dir)
	if err != nil {
		return "", result, err
	}
	result.Holds = state.ReadHolds(n.Dir, n.HoldFile)
	for _, rejection := range append(slices.Clone(stored.Rejected), stored.Deferred...) {
		if strings.HasPrefix(rejection.Digest, prefix) && !slices.Contains(result.Retried, rejection.Digest) {
			result.Retried = append(result.Retried, rejection.Digest)
		}
	}
	// A retry accepts the cluster that the etcd member is in now, for example after a restore.
	if change := stored.InProgress; change != nil && change.IsStuckWithEtcdCluster() {
		if strings.HasPrefix(change.To.Digest, prefix) && !slices.Contains(result.Retried, change.To.Digest) {
			result.Retried = append(result.Retried, change.To.Digest)
		}
	}
	regression := n.findRegression(stored)
	isSuspect := regression != nil && strings.HasPrefix(regression.Digest, prefix)
	if isSuspect && !slices.Contains(result.Retried, regression.Digest) {
		result.Retried = append(result.Retried, regression.Digest)
	}
	switch {
	case isSuspect && len(result.Retried) == 1:
		digest = regression.Digest
		result.Message = fmt.Sprintf("commit %.12s is no longer suspect on this node, although Pod %s is failing", regression.Commit, regression.Pod)
	case len(result.Retried) == 0 && prefix == "":
		result.Message = "nothing was rolled back on this node; failed image pulls will be retried"
	case len(result.Retried) == 0:
		return "", result, &ConflictError{fmt.Sprintf("no revision %q was rolled back on this node; run `perch status` to list the rolled-back revisions", prefix)}
	case prefix == "":
		result.Message = fmt.Sprintf("unblocked %s; the desired revision will be retried on the next sync",
			english.Plural(len(result.Retried), "revision", ""))
	case len(result.Retried) > 1:
		return "", result, &ConflictError{fmt.Sprintf("prefix %q matches %d revisions; use a longer prefix", prefix, len(result.Retried))}
	default:
		digest = result.Retried[0]
		result.Message = fmt.Sprintf("unblocked revision %s; it will be retried on the next sync if it is the desired revision", state.Origin{Digest: digest}.Short())
	}
	return digest, result, nil
}

func (n Node) findRegression(stored state.State) *state.Regression {
	last, err := state.ReadLastSync(n.Dir)
	if err != nil || last == nil {
		return nil
	}
	return stored.FindRegression(last.Pods.Failing)
}

// Retry requests a retry of the revisions that FindRetriable returns. The request is durable when Retry returns, and
// the agent then retries them.
func (n Node) Retry(prefix string) (CommandResult, error) {
	_, result, err := n.FindRetriable(prefix)
	if err != nil {
		return result, err
	}
	if len(result.Retried) > 0 {
		if err := state.RequestRetry(n.Dir, result.Retried); err != nil {
			return CommandResult{}, fmt.Errorf("%w; nothing was changed", err)
		}
	}
	return n.DismissDataLoss(prefix, result)
}

// DismissDataLoss completes a retry. Unless that names a revision, it accepts the data that etcd has now.
func (n Node) DismissDataLoss(prefix string, retried CommandResult) (CommandResult, error) {
	if prefix != "" {
		return retried, nil
	}
	loss, err := state.DismissDataLoss(n.Dir)
	if err != nil {
		return retried, fmt.Errorf("%s, but the loss of etcd's data may still be reported: %w", retried.Message, err)
	}
	if loss != nil {
		retried.Message = fmt.Sprintf("accepted etcd's present data, although %s; %s", loss.Reason, retried.Message)
	}
	return retried, nil
}

func (n Node) updateHolds(update func(*state.Holds), message string) (CommandResult, error) {
	if err := state.UpdateHolds(n.Dir, update); err != nil {
		return CommandResult{}, fmt.Errorf("%w; nothing was changed", err)
	}
	return CommandResult{Message: message, Holds: state.ReadHolds(n.Dir, n.HoldFile)}, nil
}

// resolvePod qualifies a Pod name and checks it against the Pods that this node has run, because a mistyped name would
// hold nothing.
func (n Node) resolvePod(name string) (string, error) {
	name = qualifyPodName(name)
	pods, err := state.ListPods(n.Dir)
	// Unreadable state must not prevent holding a Pod.
	canValidate := err == nil && len(pods) > 0
	if canValidate && !slices.Contains(pods, name) {
		return "", &ConflictError{fmt.Sprintf("this node has no Pod %s; known Pods: %s", name, strings.Join(pods, ", "))}
	}
	return name, nil
}

func qualifyPodName(pod string) string {
	if !strings.Contains(pod, "/") {
		return "kube-system/" + pod
	}
	return pod
}
