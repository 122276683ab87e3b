package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/backup/store"
	"github.com/perch-gitops/perch/sync/state"
)

// minKeep is the number of backups that outlast an age limit, because the clock may be wrong. As many outlast a loss of
// etcd's data.
const minKeep = 3

// pruneResult describes the backups that were removed from a place.
type pruneResult struct {
	removed []string
	// keepsVersions is true if they still take up space.
	keepsVersions bool
}

// removeExpired removes the backups that the policy does not keep, once current has been stored. If the credentials may only
// write, retention is left to the store.
func (m *Manager) removeExpired(
	ctx context.Context, s store.Store, policy pruningPolicy, current archive.Name, ledger state.BackupLedger, proven []state.Drill,
) (result pruneResult, err error) {
	// Only a backup that the ledger has compared with its predecessor may displace others.
	var entries []Entry
	if last := ledger.Last; last != nil && last.Backup == current.Original().String() {
		entries, err = listStore(ctx, s)
	}
	m.annotate(entries, ledger, proven)
	for _, entry := range policy.selectExpired(entries, current) {
		if err = s.Remove(ctx, entry.Name); errors.Is(err, store.ErrVersionKept) {
			result.keepsVersions = true
			err = nil
		}
		if err != nil {
			break
		}
		result.removed = append(result.removed, entry.id.String())
	}
	if errors.Is(err, store.ErrDenied) {
		err = nil
	}
	return result, err
}

// recordPruning drops the removed backups of a place from the ledger, and explains the error of removeExpired, which may be nil.
func (o *operation) recordPruning(place string, pruned pruneResult, err error) error {
	for _, name := range pruned.removed {
		o.ledger.Place(place).Remove(name)
	}
	if err = errors.Join(err, o.saveLedger()); err != nil {
		return fmt.Errorf("the backup was stored, but older ones were not removed: %w", err)
	}
	return nil
}

// selectExpired returns the entries to remove, given all entries with the newest first. It never selects a backup of another
// machine or cluster, the current or the newest one, the newest one that has passed a drill, or one that is kept.
func selectExpired(entries []Entry, retention Retention, current archive.Name) (expired []Entry) {
	// These hold the backups before the present entry.
	all, usable, proven := backupSet{}, backupSet{}, backupSet{}
	for _, entry := range entries {
		if entry.isForeign || !entry.id.HasSameOrigin(current) {
			continue
		}
		// A later time comes from a clock that was ahead. Such a backup must not displace the real ones.
		if entry.Time.After(current.Time) {
			continue
		}
		// A backup that has failed displaces only others that have failed.
		newer := usable.countOthers(entry)
		if entry.HasFailed {
			newer = all.countOthers(entry)
		}
		isNewestProven := entry.IsProven && proven.countOthers(entry) == 0
		isTooMany := retention.maxCount() > 0 && newer >= retention.maxCount()
		isTooOld := retention.Age.Duration > 0 && current.Time.Sub(entry.Time) > retention.Age.Duration && newer >= minKeep
		isSpared := isNewestProven || entry.IsKept || entry.Time.Equal(current.Time)
		if (isTooMany || isTooOld) && !isSpared {
			expired = append(expired, entry)
		}
		all.add(entry)
		if !entry.HasFailed {
			usable.add(entry)
		}
		if entry.IsProven {
			proven.add(entry)
		}
	}
	return expired
}

// backupSet counts the variants of a backup once. Otherwise, Git could displace older backups by changing the recipients.
type backupSet map[string]bool

func (s backupSet) add(entry Entry) { s[entry.id.Original().String()] = true }

// countOthers returns the number of backups other than that of entry.
func (s backupSet) countOthers(entry Entry) int {
	if s[entry.id.Original().String()] {
		return len(s) - 1
	}
	return len(s)
}
