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
	for _, c := range r.credentials {
		before, err := c.loadFrom(listCopies(r.backup.pendingDir(), c))
		if errors.Is(err, os.ErrNotExist) {
			continue
		} else if err != nil {
			return fmt.Errorf("read the copy of %s: %w", c.file, err)
		}
		if err := r.repairCredential(c, before, pending.ModTime().Add(kubeadmTimeout)); err != nil {
			return err
		}
	}
	return r.backup.finish(r.credentials)
}

// repairCredential repairs one credential after a run that must have ended by the deadline.
func (r *runner) repairCredential(c credential, before version, deadline time.Time) error {
	after, err := c.load()
	if err != nil {
		if err := c.write(before); err != nil {
			return err
		}
		r.result.Restored = append(r.result.Restored, c.listFiles()...)
		return nil
	}
	info, statErr := os.Stat(c.file)
	authority, caErr := c.readCA()
	isRenewedByRun := statErr == nil && caErr == nil && info.ModTime().Before(deadline) &&
		!after.leaf.Equal(before.leaf) && c.verifyIdentity(before.leaf, after.leaf, authority) == nil
	if !isRenewedByRun {
		return nil //nolint:nilerr // The file is usable, and loadTargets reports an unreadable CA.
	}
	// kubeadm's output is lost, so another lifetime is taken for its default.
	t := &target{credential: c, authority: authority, before: before, current: before}
	if err := r.keepOrRestore(t, describeLifetimeChange(before.leaf, after.leaf, authority) != ""); err != nil {
		return err
	}
	if !t.isRenewed() {
		r.clearProblem(c.file) // The file is as it was, and this run renews it if it is due.
		r.result.Restored = append(r.result.Restored, c.listFiles()...)
	}
	return nil
}
