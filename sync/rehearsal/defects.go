package rehearsal

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/sync/temppod"
)

// This file compares the results of a probe that can find several independent defects. A cluster may have one of them on
// purpose, which must neither refuse a commit nor excuse another defect.

// defects holds what such a probe has found with the new and with the current manifests.
type defects struct{ next, current []string }

// record stores the findings of a control plane whose probe has passed.
func (d *defects) record(p *controlPlane, found []string) {
	if isBaseline := len(p.change.Incoming) == 0; isBaseline {
		d.current = found
	} else {
		d.next = found
	}
}

// defectComparison describes how to judge the defects that a check has recorded.
type defectComparison struct {
	check string
	// probe makes a control plane record its defects.
	probe check
	// problem is the text that precedes the defects in a message.
	problem string
	defects *defects
}

// judgeDefects fails a check that has passed, if it has recorded a defect that the current manifests do not have. Only new
// manifests with a defect cost another control plane.
func (c *checker) judgeDefects(ctx context.Context, comparison defectComparison) {
	d := comparison.defects
	if len(d.next) == 0 {
		return
	}
	newFailure := func(found []string) error {
		return temppod.NewVerdictError(temppod.Failed, "%s %s", comparison.problem, strings.Join(found, " and "))
	}
	baseline := c.startControlPlane(ctx, c.change.baseline(), nil).probe(ctx, []check{comparison.probe}, 0)
	if excuse := c.change.excuseFailure(newFailure(d.next), cmp.Or(baseline[comparison.probe.name], baseline[comparison.check])); excuse != nil {
		c.outcomes[comparison.check] = excuse
		return
	}
	introduced := slices.DeleteFunc(slices.Clone(d.next), func(defect string) bool { return slices.Contains(d.current, defect) })
	if len(introduced) > 0 {
		c.outcomes[comparison.check] = newFailure(introduced)
	}
}
