package manual

import "testing"

// ListNeededBlocks returns all code blocks that tests follow. Each key is a page and a heading, separated by "#".
func ListNeededBlocks(t testing.TB) map[string][]string {
	t.Helper()
	blocks := map[string][]string{}
	for page, sections := range neededBlocks {
		for heading, counts := range sections {
			for language := range counts {
				blocks[page+"#"+heading] = append(blocks[page+"#"+heading], Blocks(t, page, heading, language)...)
			}
		}
	}
	return blocks
}
