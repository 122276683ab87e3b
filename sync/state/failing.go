package state

import "time"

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
	// Digest identifies the manifest with which the Pod began to fail.
	Digest string `json:"digest"`
	// Reason contains no output of the Pod, so it may be published.
	Reason string `json:"reason"`
	// Since is when the problem was first seen, and ReportedAt is when it came to count as a failure.
	Since      time.Time `json:"since"`
	ReportedAt time.Time `json:"reportedAt"`
	// ReadySince is when the Pod was first seen ready after its last problem. It is zero while the Pod is unready.
	ReadySince time.Time `json:"readySince,omitzero"`
	// Update is the tick of the Update that the failure counts against, or zero.
	Update Tick `json:"update,omitempty"`
}

// Update describes a confirmed change to a revision from Git.
type Update struct {
	Tick   Tick   `json:"tick"`
	Digest string `json:"digest"`
	Commit string `json:"commit"`
	// Previous is the commit that the node ran before. It is empty for adopted manifests.
	Previous    string    `json:"previous,omitempty"`
	ConfirmedAt time.Time `json:"confirmedAt"`
	// Unhealthy lists the files whose Pods were unhealthy or failing before the change.
	Unhealthy []string `json:"unhealthy,omitempty"`
}

// Regression is a failure that makes the confirmed revision suspect.
type Regression struct {
	Digest string `json:"digest"`
	// Commit is the commit that brought the revision, and Previous is the one that the node ran before.
	Commit   string `json:"commit"`
	Previous string `json:"previous,omitempty"`
	// Pod is the first Pod that began to fail.
	Pod        string    `json:"pod"`
	Reason     string    `json:"reason"`
	ReportedAt time.Time `json:"reportedAt"`
}

// CurrentUpdate returns the update that brought the confirmed revision, or nil if no failure can count against it.
func (s State) CurrentUpdate() *Update {
	if s.LastUpdate == nil || s.Confirmed == nil || s.Confirmed.Digest != s.LastUpdate.Digest {
		return nil
	}
	return s.LastUpdate
}

// FindRegression returns the regression among the failing Pods, or nil.
func (s State) FindRegression(failing []FailingPod) *Regression {
	update := s.CurrentUpdate()
	for _, pod := range failing {
		if update != nil && pod.Update == update.Tick {
			return &Regression{Digest: update.Digest, Commit: update.Commit, Previous: update.Previous, Pod: pod.Pod, Reason: pod.Reason, ReportedAt: pod.ReportedAt}
		}
	}
	return nil
}
