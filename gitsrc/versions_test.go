package gitsrc

import (
	"fmt"
	"strings"
	"testing"
)

func TestTheVersionsThatAreRememberedAreBounded(t *testing.T) {
	var a Accepted
	for i := range 2 * maxAcceptedVersions {
		a.Tag, a.Commit = fmt.Sprintf("refs/tags/v1.%d.0", i), fmt.Sprint(i)
		a.Versions = a.withVersion(a.Tag, a.Commit)
	}
	all := strings.Fields(a.Versions)
	if len(all) != maxAcceptedVersions || all[0] != "refs/tags/v1.199.0=199" || all[99] != "refs/tags/v1.100.0=100" {
		t.Errorf("%d are remembered, from %s to %s", len(all), all[0], all[len(all)-1])
	}
}
