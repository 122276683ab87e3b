package restore

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/sync/etcd"
)

// chooseID sets the revision and the ID of the restore, or checks those that the first node has chosen.
func (r *Runner) chooseID(_ context.Context, p *plan, _ string) error {
	if p.isFrozen { // The members' snapshots differ in their bytes, but not in their objects.
		p.journal.Revision = p.source.FrozenRevision
		p.journal.ID = deriveID(p.journal.Revision, fmt.Sprintf("%x at %d", p.data.ClusterID(), p.source.Revision), p.members)
		return nil
	}
	highest := max(p.source.Revision, p.localRevision)
	if r.journal != nil {
		highest = max(highest, r.journal.Revision)
	}
	if r.request.Join == "" {
		for _, probe := range p.probes {
			highest = max(highest, probe.Revision)
		}
		// The data may be lost together with all knowledge of an earlier restore. No cluster sustains a write per millisecond,
		// so the clock is ahead of the revisions that clients have seen since then.
		p.journal.Revision = max(highest+etcd.MinRevisionBump, time.Now().UnixMilli())
		p.journal.ID = deriveID(p.journal.Revision, p.source.Hash, p.members)
		return nil
	}
	text, _, _ := strings.Cut(r.request.Join, "-")
	p.journal.Revision, _ = strconv.ParseInt(text, 10, 64) // The comparison of the IDs covers an error.
	p.journal.ID = deriveID(p.journal.Revision, p.source.Hash, p.members)
	highest = max(highest, p.probes[indexOf(p.known, p.name)].Revision)
	switch {
	case p.journal.ID != r.request.Join:
		return operator.Refuse("--join %s belongs to another snapshot or to other members; give this node the same file as the first one, and copy its command exactly", r.request.Join)
	case r.journal != nil && r.journal.ID == p.journal.ID:
		return operator.Refuse("this node has already taken part in restore %s; to restore again, start on one node without --join", p.journal.ID)
	case highest >= p.journal.Revision:
		return operator.Refuse("this node's data has reached revision %d, which restore %s does not exceed; start again on this node without --join", highest, p.journal.ID)
	}
	return nil
}

// deriveID returns the ID of a restore, which starts with its revision.
// It also depends on the snapshot and the members, so that nodes that restore different files cannot form one cluster.
func deriveID(revision int64, snapshotHash string, members []etcd.Member) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s %s", revision, snapshotHash, formatMembers(members)))
	return fmt.Sprintf("%d-%x", revision, sum[:6])
}
