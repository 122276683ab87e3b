package plan

import (
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/e2e/robustness/faults"
	"github.com/perch-gitops/perch/test/e2e/robustness/jobs"
)

func takePairs(seed uint64, shape string, count int) (pairs []Pair) {
	for pair := range Generate(seed, shape) {
		if pairs = append(pairs, pair); len(pairs) == count {
			break
		}
	}
	return pairs
}

func format(pairs []Pair) string {
	var words []string
	for _, pair := range pairs {
		words = append(words, pair.String())
	}
	return strings.Join(words, " ")
}

func TestGenerate_DependsOnlyOnSeedAndShape(t *testing.T) {
	first := format(takePairs(1, "stacked", 50))
	if again := format(takePairs(1, "stacked", 50)); again != first {
		t.Errorf("the same seed gives %s, and then %s", first, again)
	}
	if first == format(takePairs(2, "stacked", 50)) || first == format(takePairs(1, "single", 50)) {
		t.Error("another seed or shape gives the same pairs")
	}
}

func TestGenerate_PlaysEverythingBeforeItRepeats(t *testing.T) {
	for seed := range uint64(20) {
		pairs := takePairs(seed, "stacked", len(jobs.List())+len(faults.List()))
		for _, job := range jobs.List() {
			if !slices.ContainsFunc(pairs[:len(jobs.List())], func(p Pair) bool { return p.Job.Name == job.Name }) {
				t.Errorf("seed %d omits the job %s", seed, job.Name)
			}
		}
		for _, fault := range faults.List() {
			if !slices.ContainsFunc(pairs[:len(faults.List())], func(p Pair) bool { return p.Fault.Name == fault.Name }) {
				t.Errorf("seed %d omits the fault %s", seed, fault.Name)
			}
		}
	}
}

func TestParse_ReadsWhatAFailurePrints(t *testing.T) {
	t.Run("generated pairs are read back", func(t *testing.T) {
		want := format(takePairs(1, "stacked", 200))
		if pairs, err := Parse(want); err != nil || format(pairs) != want {
			t.Errorf("got %s and the error %v, want %s", format(pairs), err, want)
		}
	})
	t.Run("an invalid pair is named", func(t *testing.T) {
		for _, text := range []string{
			"backup,power-cut", "picnic,power-cut,start,0s,10s,here,0", "backup,flood,start,0s,10s,here,0", "backup,power-cut,write,0s,10s,here,0",
			"backup,power-cut,start,0s,long,here,0", "backup,power-cut,start,0s,10s,there,0", "backup,power-cut,start,0s,10s,here,-1",
		} {
			if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), text) {
				t.Errorf("%s: got the error %v", text, err)
			}
		}
	})
}
