package review

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/clusterdir"
)

// CheckTrackedFiles returns the warnings about the files of a working tree that no overlay reads. There are none if Git's
// index cannot be read.
func CheckTrackedFiles(workTree Revision) []Finding {
	repository, err := gitsrc.OpenRepository(workTree.root, fleetLimits)
	if err != nil {
		return nil
	}
	sizes, err := repository.ListTrackedFiles()
	if err != nil {
		return nil
	}
	var warnings findingSet
	for _, name := range findOversizedFiles(sizes) {
		warnings.add(Finding{File: name, Message: fmt.Sprintf("has %d bytes, and the large files of the repository exceed the %d that a node fetches "+
			"by default, unless they compress well; move it to Git LFS, or raise source.limits.fetchBytes on the nodes first", sizes[name], gitsrc.DefaultFetchBytes)})
	}
	if workTree.dir != clusterdir.Root || !workTree.HasFleetFile() {
		return warnings.list()
	}
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		if path.Base(name) != nodeselect.File || name == nodeselect.File {
			continue
		}
		if data, err := fs.ReadFile(workTree.repository, name); err == nil && clusterdir.IsFleetFile(data) {
			warnings.add(Finding{File: name, Message: "is not checked, because the root of the repository has a fleet file too; pass " + path.Dir(name) + " as DIR"})
		}
	}
	return warnings.list()
}

// maxListedLargeFiles limits the warnings about large files.
const maxListedLargeFiles = 5

// findOversizedFiles returns the largest files if those that no node would read exceed the limit of a fetch by themselves.
func findOversizedFiles(sizes map[string]int64) []string {
	var large []string
	var total int64
	for name, size := range sizes {
		if size > gitsrc.DefaultFileBytes {
			large = append(large, name)
			total += size
		}
	}
	if total <= gitsrc.DefaultFetchBytes {
		return nil
	}
	slices.SortFunc(large, func(a, b string) int { return cmp.Or(cmp.Compare(sizes[b], sizes[a]), cmp.Compare(a, b)) })
	return large[:min(len(large), maxListedLargeFiles)]
}
