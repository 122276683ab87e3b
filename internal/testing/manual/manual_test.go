package manual

import "testing"

func TestManual_HasEveryNeededBlock(t *testing.T) {
	for page, sections := range neededBlocks {
		for heading, counts := range sections {
			for language := range counts {
				t.Run(page+" "+heading, func(t *testing.T) { Blocks(t, page, heading, language) })
			}
		}
	}
}
