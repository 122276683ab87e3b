package review

import "github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"

// This file checks the layout that perch init generated in releases 0.1.0 and 0.2.0.

func checkLegacyBase(c *comparison) {
	if c.after.FileErr != nil {
		return
	}
	if err := scaffold.CheckBase(c.after.revision.Files); err != nil {
		c.addRepositoryError(err)
	}
}
