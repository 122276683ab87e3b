// Package control carries out an operator's commands on a node, whether an agent runs there or not.
//
// A hold is a durable file that the agent reads at each decision. So hold, release and rollback need neither an agent nor its
// lock. Their results say what was done, and promise no more.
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
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/state"
)

// Node is where a node keeps its state.
type Node struct {
	Dir      string // state.dir
	HoldFile string // holds the node while it exists
	By       string // the operator
}

// Operator returns who runs this program, also by sudo.
func Operator() string {
	if name := os.Getenv("SUDO_USER"); name != "" {
		return name
	}
	self, err := user.Current()
	if err != nil {
		return ""
	}
	return self.Username
}

// Done is what was done.
type Done struct {
	Message string        `json:"message"`
	Holds   state.Holds   `json:"holds"`
	Target  *state.Origin `json:"target,omitempty"` // the revision that the node is to run now
	Retried []string      `json:"retried,omitempty"`
}

// ConflictError means that a command would not have the desired effect, and was not carried out.
type ConflictError struct{ Reason string }

func (e *ConflictError) Error() string { return e.Reason }

// maxReason bounds a reason, in bytes.
const maxReason = 200

// Hold blocks new changes of the node, or those that touch a Pod (namespace/name; a name alone is of kube-system).
func (n Node) Hold(pod, reason string) (Done, error) {
	reason = sanitize.Text(reason, maxReason)
	if pod == "" {
		return n.holdNode(reason)
	}
	pod, err := n.pod(pod)
	if err != nil {
		return Done{}, err
	}
	return n.change(func(h *state.Holds) {
		if h.Pods == nil {
			h.Pods = map[string]state.Hold{}
		}
		h.Pods[pod] = n.hold(h.Pods[pod], reason)
	}, fmt.Sprintf("held: no change that touches Pod %s is begun until `perch release --pod %s`", pod, pod))
}

// holdNode holds the node. It also cancels a rollback that has not begun yet or has failed: else that would begin later.
func (n Node) holdNode(reason string) (Done, error) {
	stored, _ := state.Read(n.Dir) // a node whose state is damaged has to be held all the more
	off := ""
	done, err := n.change(func(h *state.Holds) {
		var before state.Hold
		if h.Node != nil {
			before = *h.Node
		}
		if before.Revision != "" && !stored.Reaches(before.Revision) {
			off, before = state.Origin{Digest: before.Revision}.Short(), state.Hold{}
		}
		hold := n.hold(before, reason)
		hold.Revision, hold.Overrides = before.Revision, before.Overrides
		h.Node = &hold
	}, "held: nothing is begun on this node until `perch release`; a change that is under way comes to its end, forward or back")
	if off != "" {
		done.Message += fmt.Sprintf("; the rollback to %s, which the node has not come to, is called off", off)
	}
	return done, err
}

// hold returns a new hold. Without a reason it keeps that of the previous one.
func (n Node) hold(before state.Hold, reason string) state.Hold {
	if reason == "" && !before.Since.IsZero() {
		return state.Hold{Reason: before.Reason, By: before.By, Since: before.Since}
	}
	return state.Hold{Reason: reason, By: n.By, Since: now()}
}

// Release ends the hold of the node, or of a Pod. It is an error if there is none, or if a hold file exists: only its owner removes
// that.
func (n Node) Release(pod string) (Done, error) {
	holds := state.ReadHolds(n.Dir, n.HoldFile)
	if pod != "" {
		name := qualified(pod)
		if hold := holds.Node; hold != nil && hold.File != "" && hold.File != n.HoldFile {
			return Done{}, &ConflictError{fmt.Sprintf("it is not known whether Pod %s is held: %s", name, hold.Reason)}
		}
		if _, held := holds.Pods[name]; !held {
			others := strings.Join(slices.Sorted(maps.Keys(holds.Pods)), ", ")
			return Done{}, &ConflictError{fmt.Sprintf("Pod %s is not held; held are: %s", name, cmp.Or(others, "none"))}
		}
		return n.change(func(h *state.Holds) { delete(h.Pods, name) }, fmt.Sprintf("released Pod %s", name))
	}
	if holds.Node == nil {
		return Done{}, &ConflictError{"this node is not held"}
	}
	done, err := n.change(func(h *state.Holds) { h.Node = nil }, "released: the node follows Git again from the next sync on")
	if err != nil {
		return done, err
	}
	if left := done.Holds.Node; left != nil {
		return done, &ConflictError{fmt.Sprintf("the node is still %s; remove %s", left, left.File)}
	}
	return done, nil
}

// Rollback holds the node at a kept revision, given by the beginning of its digest or commit; empty means the previous one, or
// that of the current hold. This is durable when it returns. The agent then carries it out.
func (n Node) Rollback(to, reason string, overrides []nodeselect.Override) (Done, error) {
	stored, err := state.Read(n.Dir)
	if err != nil {
		return Done{}, err
	}
	held := state.ReadHolds(n.Dir, n.HoldFile).Node
	if to == "" && held != nil {
		to = held.Revision // a repeated command must not undo the first one
	}
	given := to != ""
	if !given {
		if to = stored.Before(); to == "" {
			return Done{}, &ConflictError{"nothing was changed: it is not known what this node ran before, or its last commit only took over Pods that ran already; `perch history` shows which revisions are kept: name one"}
		}
	}
	target, err := state.Find(n.Dir, to)
	switch none := errors.As(err, new(*state.NotFoundError)); {
	case none && given:
		return Done{}, &ConflictError{err.Error()}
	case none:
		return Done{}, &ConflictError{"there is nothing to go back to: what this node ran before was not perch's, or is not kept any more; `perch history` shows which revisions are kept: name one"}
	case err != nil:
		return Done{}, err
	}
	if held != nil && held.File == n.HoldFile && n.HoldFile != "" {
		return Done{}, &ConflictError{fmt.Sprintf("the node is %s, which stops this, too: remove the file first", held)}
	}
	if err := verifyKept(n.Dir, target); err != nil {
		return Done{}, &ConflictError{fmt.Sprintf("revision %s cannot be brought back: %v; `perch history` shows which others are kept", target.Short(), err)}
	}
	if rejection := stored.Rejection(target.Digest); rejection != nil {
		return Done{}, &ConflictError{fmt.Sprintf("revision %s is blocked on this node; if you want it all the same: perch retry %s. What was wrong: %s", target.Short(), target.Short(), rejection.Reason)}
	}
	if change := stored.InProgress; change != nil && change.RolledBack() && !change.Back.Asked && change.To.Digest == target.Digest {
		return Done{}, &ConflictError{fmt.Sprintf("the node is just rolling back revision %s: %s; if you want it all the same: wait until that is done, then perch retry %s", target.Short(), change.Back.Reason, target.Short())}
	}
	reason = sanitize.Text(reason, maxReason)
	done, err := n.change(func(h *state.Holds) {
		var before state.Hold
		if h.Node != nil && h.Node.Revision == target.Digest {
			before = *h.Node
		}
		hold := n.hold(before, reason)
		if hold.Revision, hold.Overrides = target.Digest, overrides; len(overrides) == 0 {
			hold.Overrides = before.Overrides
		}
		hold.Reason, hold.Since = cmp.Or(hold.Reason, "rollback requested"), now() // what was tried before this order is tried once more
		h.Node = &hold
	}, fmt.Sprintf("the node goes to revision %s of commit %s, and is held there until `perch release`", target.Short(), target.ShortCommit()))
	done.Target = &target
	return done, err
}

// verifyKept returns an error if a kept revision is damaged: then no rollback to it may begin.
func verifyKept(dir string, target state.Origin) error {
	store, err := state.View(dir)
	if err != nil {
		return err
	}
	_, err = store.Load(target.Digest)
	return err
}

// Retriable returns the digests to try again, given by the beginning of one; empty means all that were rolled back.
func (n Node) Retriable(prefix string) (digest string, done Done, err error) {
	stored, err := state.Read(n.Dir)
	if err != nil {
		return "", done, err
	}
	done.Holds = state.ReadHolds(n.Dir, n.HoldFile)
	for _, rejection := range append(slices.Clone(stored.Rejected), stored.Deferred...) {
		if strings.HasPrefix(rejection.Digest, prefix) && !slices.Contains(done.Retried, rejection.Digest) {
			done.Retried = append(done.Retried, rejection.Digest)
		}
	}
	switch {
	case len(done.Retried) == 0 && prefix == "":
		done.Message = "nothing was rolled back on this node; images that could not be had are asked for again"
	case len(done.Retried) == 0:
		return "", done, &ConflictError{fmt.Sprintf("no revision %q was rolled back on this node; perch status lists those that were", prefix)}
	case prefix == "":
		done.Message = fmt.Sprintf("%s rolled back may be tried again; the one that Git names is, with the next sync", revisions(len(done.Retried)))
	case len(done.Retried) > 1:
		return "", done, &ConflictError{fmt.Sprintf("%q is the beginning of %d revisions: write more of it", prefix, len(done.Retried))}
	default:
		digest = done.Retried[0]
		done.Message = fmt.Sprintf("revision %s may be tried again; it is, with the next sync, if Git names it", state.Origin{Digest: digest}.Short())
	}
	return digest, done, nil
}

// Retry records which revisions may be tried again, as Retriable finds them. This is durable when it returns. The agent then tries them.
func (n Node) Retry(prefix string) (Done, error) {
	_, done, err := n.Retriable(prefix)
	if err != nil || len(done.Retried) == 0 {
		return done, err
	}
	if err := state.AskRetry(n.Dir, done.Retried); err != nil {
		return Done{}, fmt.Errorf("%w; nothing was changed", err)
	}
	return done, nil
}

func (n Node) change(change func(*state.Holds), message string) (Done, error) {
	if err := state.ChangeHolds(n.Dir, change); err != nil {
		return Done{}, fmt.Errorf("%w; nothing was changed; to stop perch all the same: touch %s", err, n.HoldFile)
	}
	return Done{Message: message, Holds: state.ReadHolds(n.Dir, n.HoldFile)}, nil
}

// pod checks the name of a Pod against those that this node has had: a mistyped name would hold nothing.
func (n Node) pod(name string) (string, error) {
	name = qualified(name)
	pods, err := state.Pods(n.Dir)
	if err == nil && len(pods) > 0 && !slices.Contains(pods, name) { // what cannot be read keeps nobody from holding a Pod
		return "", &ConflictError{fmt.Sprintf("this node has no Pod %s; it has: %s", name, strings.Join(pods, ", "))}
	}
	return name, nil
}

func revisions(n int) string {
	if n == 1 {
		return "1 revision that was"
	}
	return fmt.Sprintf("%d revisions that were", n)
}

func qualified(pod string) string {
	if !strings.Contains(pod, "/") {
		return "kube-system/" + pod
	}
	return pod
}

func now() time.Time { return time.Now().UTC().Truncate(time.Second) }
