package review

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/gitsrc"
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
