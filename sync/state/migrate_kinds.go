package state

import "slices"

// This file derives the kinds of changes, which releases 0.1.0 and 0.2.0 do not store.

// deriveKinds sets the kinds and the source that an older release did not store.
func (s *State) deriveKinds() {
	for i := range s.Records {
		if s.Records[i].Kind == "" {
			s.Records[i].Kind = deriveRecordKind(s.Records[i], s.Records[:i])
		}
	}
	change := s.InProgress
	if change == nil {
		return
	}
	if !slices.Contains(ChangeKinds, change.Kind) { // An unknown kind has no policy.
		change.Kind = deriveTransactionKind(*change)
	}
	if !change.Source.IsValid() {
		change.Source = deriveSource(*change)
	}
	hasLostStart := change.From.Digest == change.To.Digest && !change.Kind.IsRestore() && change.OriginalFrom == ""
	if hasLostStart && s.Confirmed != nil {
		change.OriginalFrom = s.Confirmed.Digest
	}
}

func deriveTransactionKind(change Transaction) ChangeKind {
	hasSameEnds := change.From.Digest == change.To.Digest
	switch {
	case len(change.ReplacedDigests) > 0 && hasSameEnds:
		return KindRevert
	case len(change.ReplacedDigests) > 0:
		return KindFix
	case hasSameEnds && change.PinnedRevision == nil: // If PinnedRevision is set, an etcd upgrade has moved From.
		return KindDriftRepair
	case change.FromStore:
		return KindRollback
	case isEmptyRevision(change.From.Digest):
		return KindBootstrap
	default:
		return KindUpdate
	}
}

func deriveSource(change Transaction) Source {
	switch {
	case !change.FromStore:
		return SourceGit
	case change.Kind == KindDriftRepair && change.Trigger.Kind != TriggerRollback:
		return SourceConfirmed
	default:
		return SourceOperator
	}
}

// deriveRecordKind returns the most likely kind of a record, given the records before it. The result is only displayed.
func deriveRecordKind(record Record, earlier []Record) ChangeKind {
	hasSameEnds := record.From == record.Digest
	isReplacement := len(earlier) > 0 && earlier[len(earlier)-1].isReplacedBy(record)
	switch {
	case isReplacement && hasSameEnds:
		return KindRevert
	case isReplacement:
		return KindFix
	case hasSameEnds:
		return KindDriftRepair
	case record.Trigger.Kind == TriggerRollback:
		return KindRollback
	case isEmptyRevision(record.From):
		return KindBootstrap
	default:
		return KindUpdate
	}
}
