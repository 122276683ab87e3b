package suites

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// seededShard has a smoke size of its own.
var seededShard = Shard{Name: "seeded", smoke: counts{"runs": 1}, quick: &quickSize{}}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// logResults appends lines of the form "COMMIT SHARD SIZE RESULT" to the log in a directory. The first has finished at the given
// minute of a day, and each of the others a minute later.
func logResults(t *testing.T, dir string, minute int, lines ...string) {
	t.Helper()
	check(t, os.MkdirAll(dir, 0o700))
	for i, line := range lines {
		r, err := parseResult(line + " 93 " + time.Date(2027, 1, 2, 0, minute+i, 0, 0, time.UTC).Format(time.RFC3339))
		check(t, err)
		check(t, appendResult(filepath.Join(dir, resultsFile), r))
	}
}

func isPending(t *testing.T, r Runner, size Size) bool {
	t.Helper()
	jobs, err := r.pendingJobs(t.Context(), Selection{Size: size, Shards: []string{"seeded"}})
	check(t, err)
	return len(jobs) > 0
}

func TestRunner_ResumesFromTheLatestResult(t *testing.T) {
	r, repo := newRunner(t, seededShard)
	old := repo.Head()
	repo.Git("checkout", "-q", "-b", "merged")
	merged := repo.Commit("merged", "1")
	repo.Git("checkout", "-q", "-b", "current", old)
	since := repo.Commit("code", "2")
	repo.Git("checkout", "-q", "-b", "unmerged")
	unmerged := repo.Commit("code", "3")
	repo.Git("checkout", "-q", "current")
	repo.Git("merge", "-q", "--no-edit", "merged")
	commits := strings.NewReplacer("OLD", old, "UNMERGED", unmerged, "MERGED", merged, "SINCE", since, "HEAD", repo.Head(), ":", " seeded ")
	r.Since = since

	for _, test := range []struct {
		name     string
		results  string
		wantDone []Size
	}{
		{name: "a full pass counts for smoke", results: "SINCE:full PASS", wantDone: []Size{Full, Smoke}},
		{name: "a smoke pass on a descendant", results: "HEAD:smoke PASS", wantDone: []Size{Smoke}},
		{name: "a quick pass", results: "HEAD:quick PASS", wantDone: []Size{Quick}},
		{name: "a quick failure after a pass", results: "HEAD:quick PASS,HEAD:quick FAIL"},
		{name: "an earlier commit", results: "OLD:full PASS"},
		{name: "a merged branch that lacks the commit", results: "MERGED:full PASS"},
		{name: "a branch that HEAD lacks", results: "UNMERGED:full PASS"},
		{name: "a dirty tree", results: "HEAD-dirty:full PASS"},
		{name: "a failure after a pass", results: "HEAD:full PASS,HEAD:smoke FAIL"},
		{name: "fewer seeds hide no failure", results: "HEAD:full FAIL,HEAD:smoke PASS"},
		{name: "a pass after a fix", results: "SINCE:full FAIL,HEAD:smoke PASS", wantDone: []Size{Smoke}},
		{name: "a full pass outlasts a smoke pass", results: "HEAD:full PASS,HEAD:smoke PASS", wantDone: []Size{Full, Smoke}},
	} {
		t.Run(test.name, func(t *testing.T) {
			check(t, os.RemoveAll(r.resultsPath()))
			logResults(t, filepath.Dir(r.resultsPath()), 0, strings.Split(commits.Replace(test.results), ",")...)
			for _, size := range []Size{Full, Smoke, Quick} {
				if isDone := !isPending(t, r, size); isDone != slices.Contains(test.wantDone, size) {
					t.Errorf("the size %s is done: %t, want only %v", size, isDone, test.wantDone)
				}
			}
		})
	}
	for _, r.Since = range []string{unmerged, "misspelled"} {
		if err := r.List(t.Context(), Selection{Size: Full}); err == nil {
			t.Errorf("resumed since %s", r.Since)
		}
	}
}

func TestRunner_MergesResultsIntoThePage(t *testing.T) {
	r, repo := newRunner(t, seededShard, Shard{Name: "broken"}, Shard{Name: "new"})
	head := repo.Head()
	other := t.TempDir()
	merge := func(m Merge, wantTexts ...string) {
		t.Helper()
		check(t, r.Merge(t.Context(), m))
		for _, want := range wantTexts {
			if got := readFile(t, r.pagePath()); !strings.Contains(got, want) {
				t.Errorf("the page lacks %q:\n%s", want, got)
			}
		}
	}
	logResults(t, filepath.Dir(r.resultsPath()), 10, head+" broken full FAIL",
		head+" new quick PASS", head+"-dirty new full PASS", "0123456789abcdef new full PASS", head+" new smoke PASS", head+" gone full PASS")
	logResults(t, other, 0, head+" broken full PASS", head+" seeded smoke PASS")
	rows := []string{
		"1 passed, 1 failed, 1 never run",
		"| `broken` | **Failed** | full | `" + head[:12] + "` | 2027-01-02 00:10:00 | 1.6 |",
		"| `new` | **Never run** |",
		"| `seeded` | Passed | smoke | `" + head[:12] + "` | 2027-01-02 00:01:00 | 1.6 |",
	}
	merge(Merge{From: []string{other}}, rows...)

	t.Log("Another machine has only the page.")
	check(t, os.Remove(r.resultsPath()))
	repo.CommitAll("Record the results")
	merge(Merge{}, rows...)
	r.Since = head
	if isPending(t, r, Smoke) || !isPending(t, r, Full) {
		t.Error("the page's smoke pass does not count for exactly that size")
	}

	t.Log("A note stays until the shard passes.")
	merge(Merge{Shards: []string{"broken"}, Note: "Cannot pass without KVM."}, "| 1.6 | Cannot pass without KVM. |")
	logResults(t, other, 20, head+" broken full FAIL")
	merge(Merge{From: []string{other}}, "00:20:00 | 1.6 | Cannot pass without KVM. |")
	logResults(t, other, 30, head+" broken full PASS")
	merge(Merge{From: []string{other}}, "00:30:00 | 1.6 |  |", "2 passed, 0 failed")

	for _, m := range []Merge{
		{From: []string{"misspelled"}},
		{Note: "for no shard"},
		{Note: "text", Shards: []string{"misspelled"}},
		{Note: "a | b", Shards: []string{"new"}},
	} {
		if err := r.Merge(t.Context(), m); err == nil {
			t.Errorf("%+v was accepted", m)
		}
	}
}

func TestRunner_RecordsOnlyWhatHasRunOnTheCommit(t *testing.T) {
	for _, test := range []struct {
		name, before, command, args, want string
	}{
		{name: "a clean tree", command: "true", want: "1 passed"},
		{name: "a change of the page", command: "touch " + pageFile + "; git add " + pageFile + "; rm " + pageFile, want: "1 passed"},
		{name: "a failure", command: "false", want: "1 failed"},
		{name: "further arguments", command: "true", args: "-x", want: "1 never run"},
		{name: "a change before the run", before: "2", command: "git checkout code", want: "1 never run"},
		{name: "a change during the run", command: "echo 2 >code", want: "1 never run"},
	} {
		t.Run(test.name, func(t *testing.T) {
			r, repo := newRunner(t, scriptShard("only", test.command))
			r.Args = test.args
			if test.before != "" {
				repo.Write("code", test.before)
			}
			if err := r.Run(t.Context(), Selection{Size: Smoke}); (err != nil) != (test.command == "false") {
				t.Fatalf("got error %v", err)
			}
			check(t, r.Merge(t.Context(), Merge{}))
			if got := readFile(t, r.pagePath()); !strings.Contains(got, test.want) {
				t.Errorf("the page lacks %q:\n%s", test.want, got)
			}
		})
	}
}

func TestPage_HasARowForEachShard(t *testing.T) {
	file := filepath.Join(repositoryRoot, pageFile)
	p, err := readPage(file)
	check(t, err)
	if readFile(t, file) != p.format(Table()) {
		t.Errorf("%s does not match the table of shards: run make test-results", pageFile)
	}
}

// newRunner returns a runner in a new repository with one commit.
func newRunner(t *testing.T, table ...Shard) (Runner, *gittest.Repo) {
	t.Helper()
	repo := gittest.New(t)
	repo.Write(".gitignore", outputDir)
	repo.Write("code", "1")
	repo.CommitAll("Start")
	check(t, os.MkdirAll(filepath.Join(repo.Dir, filepath.Dir(pageFile)), 0o700))
	return Runner{Table: table, Root: repo.Dir, Out: t.Output()}, repo
}
