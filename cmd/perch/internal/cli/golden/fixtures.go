package golden

import (
	"strings"
	"time"

	"github.com/perch-gitops/perch/sync/state"
)

// Now is the fixed current time in tests.
var Now = time.Date(2026, 3, 1, 3, 0, 0, 0, time.UTC)

// TimeAgo returns the time d before Now.
func TimeAgo(d time.Duration) time.Time { return Now.Add(-d) }

// NewOrigin returns a revision origin whose digest and commit are derived from letter.
func NewOrigin(letter, subject string) state.Origin {
	return state.Origin{Digest: strings.Repeat(letter, 64), Commit: strings.Repeat(letter+"0", 20), Subject: subject, Author: "a <a@example.com>", Time: TimeAgo(48 * time.Hour)}
}

// OldRevision and NewRevision are the revisions before and after a change.
var (
	OldRevision = NewOrigin("a", "etcd 3.6.7")
	NewRevision = NewOrigin("b", "API server: audit policy")
)

// EtcdUnhealthy is a multi-line health check failure.
const EtcdUnhealthy = "kube-system/etcd does not get healthy: container etcd has crashed 3 times, the last time with exit code 2:\n" +
	"flag provided but not defined: -quta-backend-bytes\nUsage:\n\n  etcd [flags]\n    Start an etcd server."
