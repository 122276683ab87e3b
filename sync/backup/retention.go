package backup

import (
	"cmp"
	"slices"
	"time"

	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/backup/store"
	"github.com/perch-gitops/perch/sync/state"
)

// pruningPolicy decides which backups of a place have expired.
type pruningPolicy struct {
	// retentions has at least one element. A backup stays as long as any of them keeps it. They cannot be merged into one,
	// because a count and an age would then leave no limit at all.
	retentions []Retention
	// keepsUntil is the time of the newest backup whose retention is unknown. That one and all older ones stay.
	keepsUntil time.Time
}

// selectExpired returns the entries that have exceeded every retention, given all entries with the newest first.
func (p pruningPolicy) selectExpired(entries []Entry, current archive.Name) []Entry {
	votes := map[string]int{}
	for _, retention := range p.retentions {
		for _, entry := range selectExpired(entries, retention, current) {
			votes[entry.Name]++
		}
	}
	return slices.DeleteFunc(slices.Clone(entries), func(entry Entry) bool {
		return votes[entry.Name] < len(p.retentions) || !entry.Time.After(p.keepsUntil)
	})
}

// keepsEverything reports whether no backup ever expires.
func (p pruningPolicy) keepsEverything() bool {
	return slices.ContainsFunc(p.retentions, func(r Retention) bool { return r.maxCount() == 0 && r.Age.Duration == 0 })
}

// resolveRetention returns the retention that is configured for a destination, which may be that of the node.
func (c Config) resolveRetention(d Destination) Retention { return cmp.Or(d.Retention, c.Retention) }

// rememberRetention adds the retention of a destination to the ledger. The node's own file replaces the earlier ones, and Git
// can only add to them.
func rememberRetention(ledger *state.BackupLedger, d Destination, retention Retention) {
	if d.S3 == nil { // Git cannot set a directory.
		return
	}
	place := ledger.Place(d.String())
	if d.IsFromGit {
		place.UnknownRetentionUntil = findUnknownRetention(place)
	} else {
		place.Retentions = nil
		place.UnknownRetentionUntil = time.Time{}
	}
	if slices.ContainsFunc(place.Retentions, func(used state.BackupRetention) bool { return !newRetention(used).IsShorterThan(retention) }) {
		return
	}
	place.Retentions = slices.DeleteFunc(place.Retentions, func(used state.BackupRetention) bool { return !retention.IsShorterThan(newRetention(used)) })
	place.Retentions = append(place.Retentions, state.BackupRetention{Count: retention.maxCount(), Age: retention.Age.Duration})
}

func newRetention(used state.BackupRetention) Retention {
	return Retention{Count: &used.Count, Age: Duration{used.Age}}
}

// findUnknownRetention returns the time of the newest copy in a place whose retention is unknown, or zero. Release 0.11.0 lists
// its copies without a retention, and drops those that a later release has recorded.
func findUnknownRetention(place *state.BackupPlace) time.Time {
	until := place.UnknownRetentionUntil
	if len(place.Retentions) > 0 {
		return until
	}
	for file := range place.Files {
		if name, isBackup := archive.ParseName(file); isBackup {
			until = latest(until, name.Time)
		}
	}
	return latest(until, place.InheritedBefore)
}

// newPruningPolicy returns the policy of a destination with the given retention. If that comes from Git, the policy also keeps
// whatever an earlier retention would keep, under any URL that may lead to the same files.
func newPruningPolicy(ledger state.BackupLedger, d Destination, retention Retention) pruningPolicy {
	policy := pruningPolicy{retentions: []Retention{retention}}
	if !d.IsFromGit {
		return policy
	}
	for name, place := range ledger.Places {
		if place == nil || !store.MayBeSameS3(name, d.String()) {
			continue
		}
		for _, used := range place.Retentions {
			policy.retentions = append(policy.retentions, newRetention(used))
		}
		policy.keepsUntil = latest(policy.keepsUntil, findUnknownRetention(place))
	}
	return policy
}
