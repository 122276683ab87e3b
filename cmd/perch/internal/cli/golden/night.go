package golden

import (
	"strings"
	"time"

	"github.com/perch-gitops/perch/sync/state"
)

// Moment is the current time in the tests.
var Moment = time.Date(2026, 3, 1, 3, 0, 0, 0, time.UTC)

func Ago(d time.Duration) time.Time { return Moment.Add(-d) }

func Revision(letter, subject string) state.Origin {
	return state.Origin{Digest: strings.Repeat(letter, 64), Commit: strings.Repeat(letter+"0", 20), Subject: subject, Author: "a <a@example.com>", Time: Ago(48 * time.Hour)}
}

var (
	OldRevision = Revision("a", "etcd 3.6.7")
	NewRevision = Revision("b", "API server: audit policy")
)

const EtcdUnhealthy = "kube-system/etcd does not get healthy: container etcd has crashed 3 times, the last time with exit code 2:\n" +
	"flag provided but not defined: -quta-backend-bytes\nUsage:\n\n  etcd [flags]\n    Start an etcd server."
