package fleet

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// LabelControl marks the control Lease so that it can be selected with kubectl.
const LabelControl = "perch/control"

// maxConflictAttempts is the number of times a write is attempted if it keeps conflicting.
const maxConflictAttempts = 10

// ErrNotPaused is returned by Resume if there is no pause to remove.
var ErrNotPaused = errors.New("is not paused")

// SlotChangedError reports that a slot was released or reacquired after the operator read it.
type SlotChangedError struct{ Slot, Holder string }

func (e *SlotChangedError) Error() string {
	if e.Holder == "" {
		return fmt.Sprintf("slot %s has already been released", e.Slot)
	}
	return fmt.Sprintf("slot %s has since been acquired by node %s", e.Slot, e.Holder)
}

// LookupUser returns the user name that the API server reports for the kubeconfig, or "" on failure.
func LookupUser(ctx context.Context, c Config) string {
	client, err := newAPIClient(c, defaultTimeouts.request)
	if err != nil {
		return ""
	}
	defer client.Close()
	user, err := client.GetUser(ctx)
	if err != nil {
		return ""
	}
	return user.Username
}

// Pause prevents a group from starting new changes. If group is empty, it pauses all groups. It returns the pause that
// it replaced, or nil.
func Pause(ctx context.Context, c Config, group string, mark rule.OperatorAction) (*rule.OperatorAction, error) {
	var previous *rule.OperatorAction
	err := editControlLease(ctx, c, func(l *coordinationv1.Lease) error {
		previous = nil // Discard the result of any earlier attempt.
		if value, paused := l.Annotations[pauseKey(group)]; paused {
			previous = new(parseOperatorAction(value))
		}
		setAnnotation(l, pauseKey(group), toJSON(sanitizeAction(mark)))
		return nil
	})
	return previous, err
}

// Resume removes a pause, and returns it along with the remaining pauses. It returns ErrNotPaused if there is no such
// pause.
func Resume(ctx context.Context, c Config, group string) (removed rule.OperatorAction, remaining rule.Control, err error) {
	err = editControlLease(ctx, c, func(l *coordinationv1.Lease) error {
		value, paused := l.Annotations[pauseKey(group)]
		if paused {
			removed = parseOperatorAction(value)
			setAnnotation(l, pauseKey(group), "")
		}
		remaining = parseControl(l)
		if !paused {
			return ErrNotPaused
		}
		return nil
	})
	return removed, remaining, err
}

func pauseKey(group string) string {
	if group == "" {
		return AnnotationPaused
	}
	return AnnotationPaused + "." + group
}

// Retry allows a commit that nodes have blocked to be retried.
func Retry(ctx context.Context, c Config, retry rule.Retry) error {
	retry.OperatorAction = sanitizeAction(retry.OperatorAction)
	return editControlLease(ctx, c, func(l *coordinationv1.Lease) error {
		setAnnotation(l, AnnotationRetry, toJSON(retry))
		return nil
	})
}

// Unlock forcibly releases a slot. The caller must be sure that the holder is not changing. The slot records who
// released it and why until it is acquired again. The same is recorded in an Event on the Node, and eventCreated
// reports whether that succeeded. Unlock returns a *SlotChangedError if the slot has been released or reacquired since
// it was read.
func Unlock(ctx context.Context, c Config, slot rule.Slot, mark rule.OperatorAction) (eventCreated bool, err error) {
	mark = sanitizeAction(mark)
	c.Node = slot.Holder
	client, err := newAPIClient(c, defaultTimeouts.request)
	if err != nil {
		return false, err
	}
	defer client.Close()
	err = retryOnConflict(func() error {
		l, err := client.getLease(ctx, slot.Name)
		if err != nil {
			return err
		}
		if l == nil {
			return &SlotChangedError{Slot: slot.Name}
		}
		current, _ := parseSlot(l)
		if current.Holder != slot.Holder || !current.Since.Equal(slot.Since) {
			return &SlotChangedError{Slot: slot.Name, Holder: current.Holder}
		}
		renewTime := metav1.NewMicroTime(mark.Time)
		l.Spec.HolderIdentity = nil
		l.Spec.AcquireTime = nil
		l.Spec.RenewTime = &renewTime
		delete(l.Labels, LabelTakeover)
		setAnnotation(l, AnnotationUnlock, toJSON(mark))
		_, err = client.updateLease(ctx, l)
		return wrapWriteError(err)
	})
	if err != nil {
		return false, err
	}
	event := Event{ID: "unlock " + slot.Name + mark.Time.Format(time.RFC3339Nano), Reason: "TurnTakenAway", Warning: true, Time: mark.Time,
		Message: fmt.Sprintf("slot %s of group %s was forcibly released %s; this node may still be changing", slot.Name, slot.Group, mark)}
	eventErr := client.Do(ctx, NewEventRequest(slot.Holder, event), nil)
	return eventErr == nil, nil
}

// editControlLease applies edit to the control Lease, creating the Lease if necessary. Nothing is written if edit
// returns an error.
func editControlLease(ctx context.Context, c Config, edit func(*coordinationv1.Lease) error) error {
	client, err := newAPIClient(c, defaultTimeouts.request)
	if err != nil {
		return err
	}
	defer client.Close()
	return retryOnConflict(func() error {
		l, err := client.getLease(ctx, ControlLease)
		if err != nil {
			return err
		}
		if l != nil {
			if err := edit(l); err != nil {
				return err
			}
			_, err = client.updateLease(ctx, l)
			return wrapWriteError(err)
		}
		l = &coordinationv1.Lease{TypeMeta: leaseType, ObjectMeta: metav1.ObjectMeta{Name: ControlLease, Namespace: c.Namespace, Labels: map[string]string{LabelControl: ""}}}
		if err := edit(l); err != nil {
			return err
		}
		err = client.DoRequest(ctx, http.MethodPost, client.LeasesPath(), l, nil)
		if apiclient.HasStatusCode(err, http.StatusNotFound) {
			return &NamespaceError{Namespace: client.Namespace}
		}
		return wrapWriteError(err)
	})
}

// wrapWriteError adds a note that the write may have been applied, unless the API server has clearly rejected it.
func wrapWriteError(err error) error {
	if apiclient.HasResponded(err) {
		return err
	}
	return fmt.Errorf("%w; the request may still have been applied: check `perch fleet status`", err)
}

// retryOnConflict repeats a read-modify-write operation as long as it fails with a conflict.
func retryOnConflict(update func() error) error {
	var err error
	for range maxConflictAttempts {
		if err = update(); !apiclient.HasStatusCode(err, http.StatusConflict) {
			return err
		}
	}
	return err
}

// sanitizeAction limits the text that an operator stores in a Lease annotation to one short line.
func sanitizeAction(m rule.OperatorAction) rule.OperatorAction {
	m.By = sanitize.Text(m.By, maxMessageBytes)
	m.Reason = sanitize.Text(m.Reason, maxMessageBytes)
	m.Time = m.Time.UTC()
	return m
}
