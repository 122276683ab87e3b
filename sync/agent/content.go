package agent

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/clusterdir"
)

// contentID identifies everything in a commit that decides which Pods the nodes run: the overlays and node variables
// of the fleet file, and all other files or, with a path, those that any overlay reads. Unlike a revision's digest it is the
// same on all nodes, and unlike the commit's hash it does not change when an override is added.
//
// Users copy the ID into their overrides, so the way it is computed must not change.
func (p *Poller) contentID(ctx context.Context, commit *gitsrc.Commit) (string, error) {
	fleet := p.fleetFile.fleet
	files, err := p.digestFiles(ctx, commit)
	if err != nil {
		return "", err
	}
	overlays, err := json.Marshal(fleet.Overlays)
	if err != nil {
		return "", fmt.Errorf("encode the overlays of %s: %w", nodeselect.File, err)
	}
	content := append([]byte(files), overlays...)
	if fleet.Nodes != nil {
		varsByNode := map[string]nodeselect.Vars{}
		for _, node := range fleet.Nodes {
			varsByNode[node.Name] = node.Vars
		}
		vars, err := json.Marshal(varsByNode)
		if err != nil {
			return "", fmt.Errorf("encode the node variables of %s: %w", nodeselect.File, err)
		}
		content = append(content, vars...)
	}
	sum := sha256.Sum256(content)
	return sanitize.ShortHash(hex.EncodeToString(sum[:])), nil
}

// digestFiles returns a digest of the files that concern the node's cluster, except for its fleet file.
func (p *Poller) digestFiles(ctx context.Context, commit *gitsrc.Commit) (string, error) {
	if scope := p.findScope(); scope != nil {
		return scope.DigestWithout(ctx, commit, clusterdir.FleetFile(p.Path))
	}
	return commit.DigestWithout(nodeselect.File)
}
