package fleet

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// LabelControl is on the control Lease, for those who look for it with kubectl.
const LabelControl = "perch/control"

// tries is how often a write is tried after conflicts.
const tries = 10

// ErrNotPaused says that there is nothing to resume.
var ErrNotPaused = errors.New("is not paused")

// ChangedError says that a slot is not held any more as it was when an operator looked.
type ChangedError struct{ Slot, Holder string }

func (e *ChangedError) Error() string {
	if e.Holder == "" {
		return fmt.Sprintf("slot %s was released meanwhile: nobody holds it", e.Slot)
	}
	return fmt.Sprintf("slot %s was taken anew meanwhile, by node %s", e.Slot, e.Holder)
}

// Who returns the kubeconfig's user name according to the API server, or "".
func Who(ctx context.Context, c Config) string {
	cluster, err := connect(c, usual.request)
	if err != nil {
		return ""
	}
	defer cluster.close()
	var review authenticationv1.SelfSubjectReview
	review.TypeMeta = metav1.TypeMeta{APIVersion: "authentication.k8s.io/v1", Kind: "SelfSubjectReview"}
	if err := cluster.ask(ctx, http.MethodPost, "/apis/authentication.k8s.io/v1/selfsubjectreviews", review, &review); err != nil {
		return ""
	}
	return review.Status.UserInfo.Username
}

// Pause keeps a group, or all of them if it is empty, from beginning anything new. It returns the mark that was there before, or nil.
func Pause(ctx context.Context, c Config, group string, mark rule.Mark) (*rule.Mark, error) {
	var before *rule.Mark
	err := inControl(ctx, c, func(l *coordinationv1.Lease) error {
		before = nil // this may be another try
		if was, paused := l.Annotations[pauseKey(group)]; paused {
			before = new(markOf(was))
		}
		annotate(l, pauseKey(group), text(bounded(mark)))
		return nil
	})
	return before, err
}

// Resume removes the mark of Pause, and returns it and the remaining pauses. The error is ErrNotPaused if there is no mark.
func Resume(ctx context.Context, c Config, group string) (was rule.Mark, still rule.Control, err error) {
	err = inControl(ctx, c, func(l *coordinationv1.Lease) error {
		value, paused := l.Annotations[pauseKey(group)]
		if paused {
			was = markOf(value)
			annotate(l, pauseKey(group), "")
		}
		still = controlOf(l)
		if !paused {
			return ErrNotPaused
		}
		return nil
	})
	return was, still, err
}

func pauseKey(group string) string {
	if group == "" {
		return AnnotationPaused
	}
	return AnnotationPaused + "." + group
}

// Retry lets a commit be tried that nodes have blocked.
func Retry(ctx context.Context, c Config, retry rule.Retry) error {
	retry.Mark = bounded(retry.Mark)
	return inControl(ctx, c, func(l *coordinationv1.Lease) error {
		annotate(l, AnnotationRetry, text(retry))
		return nil
	})
}

// Unlock takes a slot away from its holder. The caller has to know that the node is not changing. The slot records who did it and why, until it is taken
// again. So does an Event about the Node; noted reports whether that was created. The error is a *ChangedError if the slot has changed hands since it
// was read.
func Unlock(ctx context.Context, c Config, slot rule.Slot, mark rule.Mark) (noted bool, err error) {
	mark = bounded(mark)
	c.Node = slot.Holder
	cluster, err := connect(c, usual.request)
	if err != nil {
		return false, err
	}
	defer cluster.close()
	err = again(func() error {
		l, err := cluster.lease(ctx, slot.Name)
		if err != nil {
			return err
		}
		if l == nil {
			return &ChangedError{Slot: slot.Name}
		}
		now, _ := slotOf(l)
		if now.Holder != slot.Holder || !now.Since.Equal(slot.Since) {
			return &ChangedError{Slot: slot.Name, Holder: now.Holder}
		}
		at := metav1.NewMicroTime(mark.Time)
		l.Spec.HolderIdentity, l.Spec.AcquireTime, l.Spec.RenewTime = nil, nil, &at
		delete(l.Labels, LabelTakeover)
		annotate(l, AnnotationUnlock, text(mark))
		_, err = cluster.swap(ctx, l)
		return sent(err)
	})
	if err != nil {
		return false, err
	}
	event := Event{ID: "unlock " + slot.Name + mark.Time.Format(time.RFC3339Nano), Reason: "TurnTakenAway", Warning: true, Time: mark.Time,
		Message: fmt.Sprintf("slot %s of group %s was taken away %s; this node may still be changing", slot.Name, slot.Group, mark)}
	told := cluster.ask(ctx, http.MethodPost, eventsPath, cluster.event(event), nil)
	return told == nil, nil
}

// inControl changes the control Lease, which is made if there is none yet. It is left alone if edit returns an error.
func inControl(ctx context.Context, c Config, edit func(*coordinationv1.Lease) error) error {
	cluster, err := connect(c, usual.request)
	if err != nil {
		return err
	}
	defer cluster.close()
	return again(func() error {
		l, err := cluster.lease(ctx, ControlLease)
		if err != nil {
			return err
		}
		if l != nil {
			if err := edit(l); err != nil {
				return err
			}
			_, err = cluster.swap(ctx, l)
			return sent(err)
		}
		l = &coordinationv1.Lease{TypeMeta: leaseType, ObjectMeta: metav1.ObjectMeta{Name: ControlLease, Namespace: c.Namespace, Labels: map[string]string{LabelControl: ""}}}
		if err := edit(l); err != nil {
			return err
		}
		err = cluster.ask(ctx, http.MethodPost, cluster.leasesPath(), l, nil)
		if answered(err, http.StatusNotFound) {
			return cluster.noNamespace()
		}
		return sent(err)
	})
}

// sent adds to an error that the write may have been applied, unless the API server has clearly refused it.
func sent(err error) error {
	if said, is := errors.AsType[*statusError](err); err == nil || is && said.code < http.StatusInternalServerError {
		return err
	}
	return fmt.Errorf("%w; it may have been done all the same: see `perch fleet status`", err)
}

// again repeats a read and write while it ends in a conflict.
func again(change func() error) error {
	var err error
	for range tries {
		if err = change(); !answered(err, http.StatusConflict) {
			return err
		}
	}
	return err
}

// bounded keeps what a person writes in a Lease's annotations on one line, and short.
func bounded(m rule.Mark) rule.Mark {
	m.By, m.Reason = sanitize.Text(m.By, mostMessage), sanitize.Text(m.Reason, mostMessage)
	m.Time = m.Time.UTC()
	return m
}
