package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/backup/store"
	"github.com/perch-gitops/perch/sync/state"
)

// prune removes the backups that exceed the retention, once current has been stored. If the credentials may only write,
// retention is left to the store.
func prune(ctx context.Context, s store.Store, retention Retention, current archive.Name, proven []state.Drill) error {
	entries, err := listStore(ctx, s)
	for _, entry := range selectExpired(entries, retention, current, proven) {
		if err == nil {
			err = s.Remove(ctx, entry.Name)
		}
	}
	if err != nil && !errors.Is(err, store.ErrDenied) {
		return fmt.Errorf("the backup was stored, but older ones were not removed: %w", err)
	}
	return nil
}

// selectExpired returns the entries to remove, given all entries with the newest first. It never selects a backup of another
// node or cluster, the current or the newest one, or the newest one that has passed a drill.
func selectExpired(entries []Entry, retention Retention, current archive.Name, proven []state.Drill) (expired []Entry) {
	if retention == (Retention{}) {
		retention.Count = defaultKeep
	}
	var count int
	var hasProven bool
	for _, entry := range entries {
		if !entry.id.HasSameOrigin(current) {
			continue
		}
		// A later time comes from a clock that was ahead. Such a backup must not displace the real ones.
		if entry.Time.After(current.Time) {
			continue
		}
		count++
		isNewestProven := !hasProven && isProven(entry.id, proven)
		hasProven = hasProven || isNewestProven
		isTooMany := retention.Count > 0 && count > retention.Count
		isTooOld := retention.Age.Duration > 0 && current.Time.Sub(entry.Time) > retention.Age.Duration
		if (isTooMany || isTooOld) && !isNewestProven && !entry.Time.Equal(current.Time) {
			expired = append(expired, entry)
		}
	}
	return expired
}

func isProven(name archive.Name, proven []state.Drill) bool {
	return slices.ContainsFunc(proven, func(drill state.Drill) bool { return drill.Backup == name.String() })
}
