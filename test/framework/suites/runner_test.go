package suites

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func scriptShard(name, command string) Shard {
	return Shard{Name: name, kind: script, full: variant{args: command}}
}

func readFile(t *testing.T, elements ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(elements...))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestRunner_ContinuesAndResumes(t *testing.T) {
	r, repo := newRunner(t, scriptShard("bad", "echo bad >>.suites/ran; false"), scriptShard("good", "echo good >>.suites/ran"))
	first := repo.Head()
	run := func(since string, size Size, want string) {
		t.Helper()
		r.Since = since
		if err := r.Run(t.Context(), Selection{Size: size}); err == nil || !strings.Contains(err.Error(), "shard bad failed") {
			t.Errorf("got error %v", err)
		}
		if got := readFile(t, r.Root, outputDir, "ran"); got != want {
			t.Errorf("ran %q, want %q", got, want)
		}
		check(t, os.Remove(filepath.Join(r.Root, outputDir, "ran")))
	}
	run("HEAD", Smoke, "bad\ngood\n")
	run("HEAD", Full, "bad\n") // Without counts, the smoke size was the full size.
	repo.Commit("code", "2")
	run(first, Full, "bad\n")
	run("HEAD", Full, "bad\ngood\n")
	run("", Full, "bad\ngood\n")
	repo.Write("code", "3")
	r.Since = "HEAD"
	if err := r.Run(t.Context(), Selection{Size: Full, Shards: []string{"good"}}); err == nil {
		t.Error("resumed with uncommitted changes")
	}
}

const exampleTests = `package example

import "testing"

func run(t *testing.T, names ...string) {
	for _, name := range names {
		t.Run(name, func(t *testing.T) { t.Log("ran", t.Name()) })
	}
}

` + `func TestStory(t *testing.T) {
	run(t, "a", "a b", "new")
	t.Run("group", func(t *testing.T) { run(t, "x", "y") })
}

` + `func TestSkipped(t *testing.T) { t.Skip() }

` + `func TestPartlySkipped(t *testing.T) { t.Run("a", func(t *testing.T) { t.Skip() }) }

` + `func BenchmarkStory(b *testing.B) {
	b.Run("a", func(b *testing.B) { println("output before the result") })
}
`

func TestRunner_SelectsGoTests(t *testing.T) {
	shard := func(name string, kind kind, tests ...string) Shard {
		return Shard{Name: name, kind: kind, module: ".", packages: []string{"."}, tests: tests}
	}
	r, _ := newRunner(t,
		shard("part", goTest, "TestStory/a", "TestStory/group/x"), shard("rest", goTest, "TestStory"),
		shard("bench", benchmark, "BenchmarkStory"), shard("no-bench", benchmark, "BenchmarkStory/b"),
		shard("no-subtest", goTest, "TestStory/gone"), shard("skipped", goTest, "TestSkipped"),
		shard("skipped-subtest", goTest, "TestPartlySkipped"))
	for name, text := range map[string]string{"go.mod": "module example\n", "example_test.go": exampleTests} {
		if err := os.WriteFile(filepath.Join(r.Root, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	t.Run("each subtest runs in exactly one shard", func(t *testing.T) {
		if err := r.Run(t.Context(), Selection{Size: Full, Shards: []string{"part", "rest", "bench"}}); err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string][]string{"part": {"a", "group/x"}, "rest": {"a_b", "new", "group/y"}} {
			var got []string
			for line := range strings.Lines(readFile(t, r.Root, outputDir, name+".full.log")) {
				if _, subtest, ok := strings.Cut(line, ": ran TestStory/"); ok {
					got = append(got, strings.TrimSpace(subtest))
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("shard %s ran %v, want %v", name, got, want)
			}
		}
	})
	for _, name := range []string{"no-bench", "no-subtest", "skipped", "skipped-subtest"} {
		t.Run("a test that does not run fails the shard "+name, func(t *testing.T) {
			err := r.Run(t.Context(), Selection{Size: Full, Shards: []string{name}})
			if err == nil || !strings.Contains(err.Error(), "selected tests did not run") {
				t.Errorf("got error %v", err)
			}
		})
	}
}

func TestNewJob_ChangesOnlyCountsAtSmokeSize(t *testing.T) {
	shard := Shard{
		tests: []string{"TestA", "TestB"},
		full:  variant{args: "-seed=$(date +%s) -runs=1000 -runs-per-seed=2", nodes: 2},
		smoke: counts{"runs": 5, "kills": 1},
	}
	want := strings.Replace(newJob(nil, shard, Full).command("-kills=1 -runs=5"), "-runs=1000 ", "", 1)
	if got := newJob(nil, shard, Smoke).command(""); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestRunner_SharesTheMachine(t *testing.T) {
	cpuBound := job{}
	node := job{variant: variant{nodes: 1}}
	cluster := job{variant: variant{nodes: maxNodes}}
	pair := job{variant: variant{nodes: 2}}
	quickPair := job{variant: variant{nodes: 2}, size: Quick}
	quickNode := job{variant: variant{nodes: 1}, size: Quick}
	measurement := job{variant: variant{nodes: 1, exclusive: true}}
	for name, test := range map[string]struct {
		next, running job
		want          bool
	}{
		"two nodes":                  {node, node, true},
		"four nodes":                 {pair, pair, true},
		"three nodes at quick size":  {quickNode, quickPair, true},
		"four nodes at quick size":   {quickPair, quickPair, false},
		"a CPU-bound job and nodes":  {cpuBound, cluster, true},
		"two CPU-bound jobs":         {cpuBound, cpuBound, false},
		"a node beside a cluster":    {node, cluster, false},
		"a measurement beside a job": {measurement, cpuBound, false},
		"a job beside a measurement": {cpuBound, measurement, false},
	} {
		if got := canStart(test.next, []job{test.running}); got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}

func TestSelection_RejectsEmptySelections(t *testing.T) {
	for _, selection := range []Selection{
		{Size: "small"},
		{Size: Full, Shards: []string{"node-*", "misspelled"}},
		{Size: Full, Skip: []string{"misspelled"}},
		{Size: Quick, Shards: []string{"fuzz-*"}},
	} {
		if _, err := selection.jobs(Table()); err == nil {
			t.Errorf("%+v was accepted", selection)
		}
	}
}
