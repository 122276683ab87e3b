package state

import (
	"fmt"
	"slices"
	"time"
)

const (
	// RegressionWindow is how long after an update a new failure counts against it.
	RegressionWindow = time.Hour
	// maxEarlierUpdates limits the updates that are kept although no Pod has failed since.
	maxEarlierUpdates = 16
)

// PodHealth holds the lasting results of checking the Pods between changes.
type PodHealth struct {
	// Failing is replaced and never modified.
	Failing []FailingPod `json:"failing,omitempty"`
	// RecoveredAt is when the last regression ended because its Pods recovered.
	RecoveredAt time.Time `json:"recoveredAt,omitzero"`
}

// FailingPod is a Pod that has been unready for minutes, or keeps crashing.
type FailingPod struct {
	// Pod has the form namespace/name.
	Pod  string `json:"pod"`
	File string `json:"file"`
	// Digest identifies the manifest with which the Pod began to fail, or has last run out of memory.
	Digest string `json:"digest"`
	// Reason contains no output of the Pod, so it may be published.
	Reason string `json:"reason"`
	// Fix is the remedy for a cause that no commit can repair. It is empty unless such a cause is known.
	Fix string `json:"fix,omitempty"`
	// Since is when the problem was first seen, and ReportedAt is when it came to count as a failure.
	Since      time.Time `json:"since"`
	ReportedAt time.Time `json:"reportedAt"`
	// ReadySince is when the Pod was first seen ready after its last problem. It is zero while the Pod is unready.
	ReadySince time.Time `json:"readySince,omitzero"`
	// OOMKilledAt is when the Pod was last found to have run out of memory, or zero.
	OOMKilledAt time.Time `json:"oomKilledAt,omitzero"`
	// IsExplained is true if the Pod has only been unready for want of a server, or after a boot.
	IsExplained bool `json:"explained,omitempty"`
	// Update is the tick of the Update that the failure counts against, or zero.
	Update Tick `json:"update,omitempty"`
	// LastSeen is the clock of the node's facts when the Pod last had a problem.
	LastSeen Tick `json:"lastSeen,omitempty"`
	// NoRollback says why perch has not rolled back for a failing API server. It may be published, and is empty for other Pods.
	NoRollback string `json:"noRollback,omitempty"`
}

// Update describes a confirmed change to a revision from Git.
type Update struct {
	Tick   Tick   `json:"tick"`
	Digest string `json:"digest"`
	Commit string `json:"commit"`
	// Previous is the commit that the node ran before. It is empty for adopted manifests.
	Previous    string    `json:"previous,omitempty"`
	ConfirmedAt time.Time `json:"confirmedAt"`
	// Unhealthy lists the files whose Pods were unhealthy or failing before the change, unless an earlier update was suspect.
	Unhealthy []string `json:"unhealthy,omitempty"`
	// Unchanged lists the files whose Pods the change did not restart.
	Unchanged []string `json:"unchanged,omitempty"`
	// WayBack is nil if the node cannot undo the update by itself. It is replaced and never modified.
	WayBack *WayBack `json:"wayBack,omitempty"`
}

// Regression is a failure that makes the confirmed revision suspect.
type Regression struct {
	// Digest identifies the confirmed revision.
	Digest string `json:"digest"`
	// Commit is the commit after which the Pod began to fail, and Previous is the one that the node ran before. The node may
	// have confirmed later ones since.
	Commit   string `json:"commit"`
	Previous string `json:"previous,omitempty"`
	// Causes is that of the change to Commit.
	Causes Causes `json:"causes,omitzero"`
	// Pod is the first Pod that began to fail.
	Pod        string    `json:"pod"`
	Reason     string    `json:"reason"`
	ReportedAt time.Time `json:"reportedAt"`
	// IsPending is true if a later commit may have fixed the Pod, which has neither failed again nor recovered yet.
	IsPending bool `json:"pending,omitempty"`
	// NoRollback is that of the Pod.
	NoRollback string `json:"noRollback,omitempty"`
}

// CurrentUpdate returns the update that brought the confirmed revision, or nil if no new failure can count against it.
func (s State) CurrentUpdate() *Update {
	if s.LastUpdate == nil || s.Confirmed == nil || s.Confirmed.Digest != s.LastUpdate.Digest {
		return nil
	}
	return s.LastUpdate
}

// RecentUpdates returns the updates that a failure may count against, oldest first.
func (s State) RecentUpdates() []Update {
	if s.LastUpdate == nil {
		return nil
	}
	return append(slices.Clone(s.EarlierUpdates), *s.LastUpdate)
}

func (s *State) setRecentUpdates(updates []Update) {
	s.LastUpdate = nil
	s.EarlierUpdates = nil
	if count := len(updates); count > 0 {
		s.LastUpdate = &updates[count-1]
		s.EarlierUpdates = append(s.EarlierUpdates, updates[:count-1]...)
	}
}

// FindSuspectUpdate returns the update that a failing Pod counts against, or nil.
func (s State) FindSuspectUpdate(pod FailingPod) *Update {
	for _, update := range s.RecentUpdates() {
		if update.Tick == pod.Update {
			return &update
		}
	}
	return nil
}

// IsStarvedByUpdate reports whether a Pod has run out of memory after a suspect update that changed it. Such a Pod proves nothing
// by staying up, because its load has moved to the nodes that do not have the update yet.
func (s State) IsStarvedByUpdate(pod FailingPod) bool {
	update := s.FindSuspectUpdate(pod)
	return !pod.OOMKilledAt.IsZero() && update != nil && !slices.Contains(update.Unchanged, pod.File)
}

// FindRegression returns the regression among the failing Pods, or nil. A pending one comes last.
func (s State) FindRegression(failing []FailingPod) (regression *Regression) {
	for _, pod := range failing {
		update := s.FindSuspectUpdate(pod)
		if update == nil || s.Confirmed == nil {
			continue
		}
		isPending := max(pod.Update, pod.LastSeen) < s.LastUpdate.Tick
		if s.IsStarvedByUpdate(pod) && slices.Contains(s.LastUpdate.Unchanged, pod.File) {
			isPending = false
		}
		if regression == nil || (regression.IsPending && !isPending) {
			regression = &Regression{
				Digest:     s.Confirmed.Digest,
				Commit:     update.Commit,
				Previous:   update.Previous,
				Causes:     s.FindCauses(*update),
				Pod:        pod.Pod,
				Reason:     pod.Reason,
				ReportedAt: pod.ReportedAt,
				IsPending:  isPending,
				NoRollback: pod.NoRollback,
			}
		}
	}
	return regression
}

// AddUpdate records an update. It keeps the earlier ones that a Pod counts against, or that one still might.
func (s *State) AddUpdate(next Update, failing []FailingPod) {
	var kept []Update
	updates := s.RecentUpdates()
	for i, update := range updates {
		isRecent := len(updates)-i <= maxEarlierUpdates && next.ConfirmedAt.Sub(update.ConfirmedAt) <= RegressionWindow
		if isRecent || update.isSuspect(failing) {
			update.WayBack = nil // Otherwise one rollback could lead to the next.
			kept = append(kept, update)
		}
	}
	s.setRecentUpdates(append(kept, next))
}

func (u Update) isSuspect(failing []FailingPod) bool {
	return slices.ContainsFunc(failing, func(pod FailingPod) bool { return pod.Update == u.Tick })
}

// UndoUpdates forgets the updates that an operator's rollback to a digest has undone. It blocks the suspect revisions among
// them, because other nodes would otherwise start those once the Pod has recovered. Call it before Confirmed changes.
func (s *State) UndoUpdates(digest string, failing []FailingPod, now time.Time) {
	if s.Confirmed == nil || s.Confirmed.Digest == digest {
		return
	}
	updates := s.RecentUpdates()
	kept := countUpdatesThrough(updates, digest)
	if regression := s.FindRegression(failing); regression != nil {
		rejection := Rejection{Reason: regression.String() + "; an operator has rolled it back", RejectedAt: now, Unhealthy: true}
		firstSuspect := slices.IndexFunc(updates, func(u Update) bool { return u.isSuspect(failing) })
		for _, update := range updates[max(kept, firstSuspect):] {
			rejection.Origin = Origin{Digest: update.Digest, Commit: update.Commit}
			s.Reject(rejection)
		}
		rejection.Origin = *s.Confirmed
		s.Reject(rejection)
	}
	s.setRecentUpdates(updates[:kept])
}

// countUpdatesThrough returns the number of updates up to and including the last one to a digest.
func countUpdatesThrough(updates []Update, digest string) int {
	for i, update := range slices.Backward(updates) {
		if update.Digest == digest {
			return i + 1
		}
	}
	return 0
}

// clearSuspicion keeps any failure from counting against a revision that the node runs or has run, or against an earlier one.
// It reports whether there was such a revision.
func (s *State) clearSuspicion(digest string) bool {
	if s.Confirmed == nil {
		return false
	}
	updates := s.RecentUpdates()
	cleared := countUpdatesThrough(updates, digest)
	if s.Confirmed.Digest == digest {
		cleared = len(updates)
	}
	s.setRecentUpdates(updates[cleared:])
	return cleared > 0
}

// String describes the regression in a sentence that may be published.
func (r Regression) String() string {
	return fmt.Sprintf("Pod %s began to fail after commit %.12s: %s", r.Pod, r.Commit, r.Reason)
}
