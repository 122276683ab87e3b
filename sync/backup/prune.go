package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/backup/store"
)

// minKeep is the number of backups that outlast an age limit, because the clock may be wrong. As many outlast a loss of
// etcd's data.
const minKeep = 3

// pruneResult describes the backups that were removed from a place.
type pruneResult struct {
	count int
	// keepsVersions is true if they still take up space.
	keepsVersions bool
}

// prune removes the backups that exceed the retention, once current has been stored. If the credentials may only write,
// retention is left to the store.
func (o *operation) prune(ctx context.Context, s store.Store, retention Retention, current archive.Name) (result pruneResult, err error) {
	// Only a backup that the ledger has compared with its predecessor may displace others.
	var entries []Entry
	if last := o.ledger.Last; last != nil && last.Backup == current.String() {
		entries, err = listStore(ctx, s)
	}
	o.manager.annotate(entries, o.ledger, o.record.Proven)
	for _, entry := range selectExpired(entries, retention, current) {
		if err = s.Remove(ctx, entry.Name); errors.Is(err, store.ErrVersionKept) {
			result.keepsVersions = true
			err = nil
		}
		if err != nil {
			break
		}
		result.count++
		o.ledger.Place(s.String()).Remove(entry.id.String())
	}
	if errors.Is(err, store.ErrDenied) {
		err = nil
	}
	if err = errors.Join(err, o.saveLedger()); err != nil {
		return result, fmt.Errorf("the backup was stored, but older ones were not removed: %w", err)
	}
	return result, nil
}

// selectExpired returns the entries to remove, given all entries with the newest first. It never selects a backup of another
// machine or cluster, the current or the newest one, the newest one that has passed a drill, or one that is kept.
func selectExpired(entries []Entry, retention Retention, current archive.Name) (expired []Entry) {
	// These count the backups before the present entry.
	var newerTotal, newerUsable int
	var hasProven bool
	for _, entry := range entries {
		if entry.isForeign || !entry.id.HasSameOrigin(current) {
			continue
		}
		// A later time comes from a clock that was ahead. Such a backup must not displace the real ones.
		if entry.Time.After(current.Time) {
			continue
		}
		// A backup that has failed displaces only others that have failed.
		newer := newerUsable
		if entry.HasFailed {
			newer = newerTotal
		}
		isNewestProven := !hasProven && entry.IsProven
		hasProven = hasProven || isNewestProven
		isTooMany := retention.maxCount() > 0 && newer >= retention.maxCount()
		isTooOld := retention.Age.Duration > 0 && current.Time.Sub(entry.Time) > retention.Age.Duration && newer >= minKeep
		isSpared := isNewestProven || entry.IsKept || entry.Time.Equal(current.Time)
		if (isTooMany || isTooOld) && !isSpared {
			expired = append(expired, entry)
		}
		newerTotal++
		if !entry.HasFailed {
			newerUsable++
		}
	}
	return expired
}
