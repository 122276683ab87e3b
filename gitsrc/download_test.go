package gitsrc

import "testing"

// Nodes that were installed together must not all clone at the same commit.
func TestEachSourceClonesAfreshAtAnotherNumberOfDownloads(t *testing.T) {
	seen := map[int]bool{}
	for range 200 {
		s, err := New(Config{URL: "/x", Ref: "main", Dir: "/x"})
		if err != nil {
			t.Fatal(err)
		}
		if s.reclonePacks < 60 || s.reclonePacks > 100 {
			t.Errorf("it is %d", s.reclonePacks)
		}
		seen[s.reclonePacks] = true
	}
	if len(seen) < 10 {
		t.Errorf("200 sources have only %d different ones", len(seen))
	}
}
