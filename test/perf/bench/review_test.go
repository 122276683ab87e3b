//go:build bench

package bench

import (
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/framework/built"
)

var (
	reviewOverlays = flag.Int("overlays", 300, "the number of overlays in the repositories of BenchmarkReview")
	reviewRounds   = flag.Int("review-rounds", 3, "the number of rounds of BenchmarkReview, which takes minutes for each")
)

// BenchmarkReview compares the CPU time of the commands that CI runs with that of kubectl kustomize for the same renderings.
// For validate, those are all overlays. A comparison of two commits also needs the earlier version of each changed overlay.
func BenchmarkReview(b *testing.B) {
	kubectl, err := built.Kubectl()
	if err != nil {
		b.Fatal(err)
	}
	for _, shape := range repositoryShapes {
		b.Run(shape.name, func(b *testing.B) { measureReview(b, kubectl, shape) })
	}
}

func measureReview(b *testing.B, kubectl string, shape repositoryShape) {
	overlays := *reviewOverlays
	changed := overlays
	if shape.changesOneSite {
		changed = 1
	}
	repository := newShapedRepository(b, shape, overlays)
	earlier := filepath.Join(b.TempDir(), "earlier")
	git(b, repository.Dir, "worktree", "add", "--detach", earlier, "HEAD~1")

	valid := fmt.Sprintf("valid: %d nodes", overlays*shape.nodesPerSite)
	commands := []struct {
		name, wantOutput string
		args             []string
		wantExitCode     int
		compares         bool
	}{
		{name: "validate", args: []string{"validate"}, wantOutput: valid},
		{name: "since", args: []string{"validate", "--since", "HEAD~1"}, wantOutput: valid, compares: true},
		{name: "diff", args: []string{"diff", "HEAD~1", "HEAD"}, wantOutput: "kube-apiserver", wantExitCode: 6, compares: true},
	}
	ours, theirs := turns{}, turns{}
	for range *reviewRounds {
		current := measureKubectl(b, kubectl, repository.Dir, overlays)
		both := current + measureKubectl(b, kubectl, earlier, changed)
		for _, c := range commands {
			cmd := command(perch, c.args...)
			cmd.Dir = repository.Dir
			out, err := cmd.CombinedOutput()
			if cmd.ProcessState.ExitCode() != c.wantExitCode || !strings.Contains(string(out), c.wantOutput) {
				b.Fatalf("perch %s: %v\n%s", strings.Join(c.args, " "), err, out)
			}
			baseline := current
			if c.compares {
				baseline = both
			}
			ours.add(turn{c.name: used(cmd).Seconds()})
			theirs.add(turn{c.name: baseline})
		}
	}
	metrics := map[string]float64{}
	for _, c := range commands {
		ratios := ours[c.name].over(theirs[c.name])
		say(b, "perch %s, %d overlays: %.1f s of CPU time, kubectl kustomize %.1f s, ratio %s",
			strings.Join(c.args, " "), overlays, ours[c.name].median(), theirs[c.name].median(), ratios.spread())
		metrics[c.name+"-cpu-s"] = ours[c.name].median()
		metrics[c.name+"-ratio"] = ratios.median()
	}
	report(b, metrics)
}

// measureKubectl renders the first overlays of a directory with one process each, and returns their CPU time in seconds.
func measureKubectl(b *testing.B, kubectl, dir string, overlays int) (seconds float64) {
	for site := range overlays {
		cmd := command(kubectl, "kustomize", filepath.Join(dir, siteFolder(site)))
		run(b, cmd)
		seconds += used(cmd).Seconds()
	}
	return seconds
}
