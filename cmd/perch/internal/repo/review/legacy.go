package review

import "github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"

// checkLegacyBase reports the values in the base of the legacy layout that never reach a node.
func checkLegacyBase(c *comparison) {
	if c.after.FileErr != nil {
		return
	}
	if err := scaffold.CheckBase(c.after.revision.Files); err != nil {
		c.addRepositoryError(err)
	}
}
