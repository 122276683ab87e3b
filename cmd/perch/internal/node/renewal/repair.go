package renewal

import (
	"errors"
	"fmt"
	"os"
	"time"
)

// repairInterrupted restores the credentials that an interrupted run has left unusable, and verifies those that it has renewed.
// It keeps the others, which an operator may have replaced since.
func (r *runner) repairInterrupted() error {
	pending, err := os.Stat(r.backup.pendingDir())
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	var targets []*target
	for _, c := range r.credentials {
		before, err := c.loadFrom(listCopies(r.backup.pendingDir(), c))
		if errors.Is(err, os.ErrNotExist) {
			continue
		} else if err != nil {
			return fmt.Errorf("read the copy of %s: %w", c.file, err)
		}
		if _, err := c.load(); err != nil {
			if err := c.write(before); err != nil {
				return err
			}
			r.result.Restored = append(r.result.Restored, c.listFiles()...)
		}
		// loadTargets reports an unreadable CA.
		if authority, err := c.readCA(); err == nil {
			targets = append(targets, &target{credential: c, authority: authority, before: before, current: before})
		}
	}
	setLifetimes(targets)
	for _, t := range targets {
		if err := r.verifyInterrupted(t, pending.ModTime().Add(kubeadmTimeout)); err != nil {
			return err
		}
	}
	return r.backup.finish(r.credentials)
}

// verifyInterrupted keeps or restores a credential if it was renewed by a run that must have ended by the deadline.
func (r *runner) verifyInterrupted(t *target, deadline time.Time) error {
	after, loadErr := t.load()
	info, statErr := os.Stat(t.file)
	if err := errors.Join(loadErr, statErr); err != nil {
		return err
	}
	hasSameIdentity := t.verifyIdentity(t.before.leaf, after.leaf, t.authority) == nil
	isRenewedByRun := hasSameIdentity && !after.leaf.Equal(t.before.leaf) && info.ModTime().Before(deadline)
	if !isRenewedByRun {
		return nil
	}
	// kubeadm's output is lost, so another lifetime is taken for its default.
	if err := r.keepOrRestore(t, t.describeLifetimeChange(after.leaf) != ""); err != nil {
		return err
	}
	if !t.isRenewed() {
		r.clearProblem(t.file) // The file is as it was, and this run renews it if it is due.
		r.result.Restored = append(r.result.Restored, t.listFiles()...)
	}
	return nil
}
