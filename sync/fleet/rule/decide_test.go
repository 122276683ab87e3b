package rule

import (
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

// What was not read may be in the way.
func TestNobodyGoesBeforeAllIsReadThatConcernsHim(t *testing.T) {
	first, last, again := wants("a", 1), wants("a", 1), wants("a", 1)
	last.Place.Before = []nodeselect.Group{{Name: "canary"}}
	again.IsRetry = true
	const own = PartControl | PartBlocked | PartRollbacks | PartSlots | PartMembers | PartRecheck
	for name, c := range map[string]struct {
		want     Request
		concerns Part
	}{
		"who is of the first group":    {first, own},
		"who is of a later one":        {last, AllParts},
		"who tries a commit once more": {again, own | PartOtherGroups},
	} {
		for read := range AllParts + 1 {
			f := Fleet{Loaded: read, Groups: map[string]Group{"cp": {Members: []Node{waiting("a")}}}, Now: noon}
			d := Decide(c.want, &f)
			missing := c.concerns &^ read
			if missing &= -missing; d.Missing != missing || d.Err != nil { // the first of them
				t.Errorf("%s, who has read %b, has to read %b first, and not %b: %v", name, read, missing, d.Missing, d.Err)
			}
		}
	}
}
