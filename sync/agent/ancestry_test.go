package agent

import (
	"slices"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestPoller_KnowsWhatACommitContains(t *testing.T) {
	git := fakes.NewGit(fakes.NewObjectStore(gittest.New(t)))
	var commits []string
	for _, text := range []string{"a", "b", "c", "d"} {
		commits = append(commits, git.Push(text, map[string]string{"file": text}))
	}
	source, err := git.NewSource(func() bool { return false })
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	p := &Poller{Log: logrus.New()}
	if p.head, err = source.Fetch(t.Context(), gitsrc.Accepted{}); err != nil {
		t.Fatal(err)
	}
	for i, descendant := range commits {
		for j, ancestor := range append(slices.Clone(commits), strings.Repeat("f", 40), "not a hash") {
			if got := p.contains(t.Context(), descendant, ancestor); got != (j <= i) {
				t.Errorf("commit %d contains commit %d: %t", i, j, got)
			}
		}
	}
}
