package status

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	// SnapshotFile is the name of the file that holds a Snapshot. It has no extension, so that log collectors do not match it.
	SnapshotFile = "status"
	// SnapshotInterval is the longest pause between two snapshots of a running agent.
	SnapshotInterval = time.Minute

	// maxOutputAge is how long snapshots include a program's output, which may quote keys.
	maxOutputAge = 24 * time.Hour
	// maxTextBytes and maxValues limit a snapshot that is read, because a table pads each row to the width of the longest.
	maxTextBytes = 8 << 10
	maxValues    = 20_000
)

// Snapshot holds the output of `perch status` and `perch history` on a node. The agent writes it below /var/log, which the
// kubelet serves to those who may also read the logs of all its Pods. Other releases read it, so fields may only be added.
type Snapshot struct {
	Time    time.Time     `json:"time"`
	Status  Node          `json:"status"`
	History state.History `json:"history"`
	// Age is set by DecodeSnapshot. It is negative if the node's clock has been set back.
	Age time.Duration `json:"-"`
}

// Encode removes old output from the snapshot, and returns the content of its file, in which URLs have no credentials.
func (s *Snapshot) Encode() []byte {
	s.Status.omitOldOutput(s.Time)
	data, _ := json.Marshal(s) //nolint:errchkjson // Only a time after the year 9999 fails.
	return sanitize.JSON(data, func(text string) string { return sanitize.URLsInText(text, sanitize.Mask) })
}

// omitOldOutput covers the private output of programs. Reasons and the history quote only output that is also published.
func (n *Node) omitOldOutput(now time.Time) {
	expire := func(output *string, failedAt time.Time) {
		if *output != "" && now.Sub(failedAt).Abs() > maxOutputAge {
			*output = "(shown only on the node, because the failure is more than a day old)"
		}
	}
	for _, rejections := range [][]Rejection{n.Rejected, n.Deferred} {
		for i := range rejections {
			expire(&rejections[i].Output, rejections[i].Time)
		}
	}
	for i := range n.StartFailures {
		expire(&n.StartFailures[i].Output, n.StartFailures[i].Time)
	}
	if n.InProgress != nil && n.InProgress.Rollback != nil {
		expire(&n.InProgress.Rollback.Output, n.InProgress.Rollback.Time)
	}
	if n.Rehearsal != nil {
		for i := range n.Rehearsal.Inconclusive {
			expire(&n.Rehearsal.Inconclusive[i].Output, n.Rehearsal.Time)
		}
	}
	if n.Live == nil {
		return
	}
	for i, pod := range n.Live.Pods {
		if j := slices.IndexFunc(n.FailingPods, func(f state.FailingPod) bool { return f.File == pod.File }); j >= 0 {
			expire(&n.Live.Pods[i].Output, n.FailingPods[j].Since)
		} else if n.InProgress != nil { // A degraded node records no failing Pods.
			expire(&n.Live.Pods[i].Output, n.InProgress.Started)
		}
	}
}

// DecodeSnapshot parses a file that a node or one of its Pods may have forged. now is the time on that node.
func DecodeSnapshot(data []byte, now time.Time) (s Snapshot, err error) {
	if bytes.Count(data, []byte(",")) > maxValues {
		return s, errors.New("the status file has too many values")
	}
	err = json.Unmarshal(sanitize.JSON(data, func(text string) string { return sanitize.Lines(text, maxTextBytes) }), &s)
	// Readers rely on the phase to tell which parts of the change are present.
	s.Status.State = state.State{Confirmed: s.Status.Confirmed, InProgress: s.Status.InProgress}.Phase()
	s.Age = now.Sub(s.Time)
	if s.IsStale() {
		s.Status.AgentRunning = false
		s.Status.Health = Unknown
		s.Status.Live = nil
	}
	return s, err
}

// IsStale reports whether a running agent would have replaced the snapshot by now.
func (s *Snapshot) IsStale() bool { return s.Age.Abs() > 2*SnapshotInterval }
