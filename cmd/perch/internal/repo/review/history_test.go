package review

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/sync/clusterdir"
	"github.com/perch-gitops/perch/sync/route"
)

var randomHistories = flag.Int("histories", 40, "number of random histories into which unrelated commits are inserted")

const clusterDir = "control-planes/a"

// modelCommit is a commit that concerns the cluster. It refers to others by their indexes.
type modelCommit struct {
	parents  []int
	barriers int
	// cancels is zero if the commit cancels none.
	cancels  int
	isRevert bool
	// etcd is a minor version, which the guards let no node skip or lower.
	etcd, web int
}

// drawHistory returns a main branch and a pull request, with the indexes of their newest commits.
func drawHistory(random *rand.Rand) (commits []modelCommit, base, tip int) {
	commits = []modelCommit{{etcd: 4}}
	add := func(parent int) int {
		c := modelCommit{parents: []int{parent}, etcd: commits[parent].etcd, web: len(commits)}
		earlier := commits[parent].parents
		switch kind := random.IntN(10); {
		case kind < 3:
			c.etcd, c.web = c.etcd+1, commits[parent].web
			c.barriers = random.IntN(2)
		case kind < 6:
			c.barriers = 1 + random.IntN(8)/7
		case kind == 6 && commits[parent].barriers > 0:
			c.cancels, c.web = parent, commits[parent].web
		case kind == 7 && len(earlier) == 1 && commits[parent].cancels == 0:
			c.etcd, c.web, c.isRevert = commits[earlier[0]].etcd, commits[earlier[0]].web, true
		}
		commits = append(commits, c)
		return len(commits) - 1
	}
	for range random.IntN(3) {
		base = add(base)
	}
	tip = add(base)
	for range random.IntN(6) {
		switch random.IntN(6) {
		case 0:
			base = add(base)
		case 1:
			base = add(base)
			commits = append(commits, modelCommit{parents: []int{tip, base}, etcd: commits[tip].etcd, web: len(commits)})
			tip = len(commits) - 1
		default:
			tip = add(tip)
		}
	}
	return append(commits, modelCommit{parents: []int{base, tip}, etcd: commits[tip].etcd, web: len(commits)}), base, tip
}

// storedHistory is a model as Git commits.
type storedHistory struct {
	git *fakes.Git
	// noise inserts unrelated commits unless it is nil.
	noise  *rand.Rand
	model  []modelCommit
	hashes []string
	// ends holds the newest of the unrelated commits that follow each commit on its branch.
	ends  []string
	count int
}

func storeHistory(store *fakes.ObjectStore, model []modelCommit, noise *rand.Rand) *storedHistory {
	h := &storedHistory{git: fakes.NewGit(store), noise: noise, model: model}
	for i, c := range model {
		message := fmt.Sprintf("Change %d\n\n%s", i, strings.Repeat("Barrier: true\n", c.barriers))
		if c.isRevert {
			message = "Revert " + message
		}
		if c.cancels > 0 {
			message += "Cancel-Barrier: " + h.hashes[c.cancels]
		}
		var parents []string
		for _, parent := range c.parents {
			parents = append(parents, h.addNoise(parent, h.pick(h.hashes[parent], h.ends[parent])))
		}
		h.hashes = append(h.hashes, h.commit(i, message, parents...))
		h.ends = append(h.ends, h.addNoise(i, h.hashes[i]))
	}
	return h
}

func (h *storedHistory) pick(choices ...string) string {
	if h.noise == nil {
		return choices[0]
	}
	return choices[h.noise.IntN(len(choices))]
}

// addNoise adds unrelated commits after one that has the files of the model's commit i. Some arrive by a merge of a branch that
// began earlier, and that may have been updated.
func (h *storedHistory) addNoise(i int, hash string) string {
	for h.noise != nil && h.noise.IntN(2) == 0 {
		message := "Update the shop\n\n" + h.pick("", "Barrier: true", "Cancel-Barrier: "+strings.Repeat("0", 40))
		if len(h.model[i].parents) == 0 || h.noise.IntN(2) == 0 {
			hash = h.commit(i, message, hash)
			continue
		}
		fork := h.model[i].parents[0]
		branch := h.commit(fork, message, h.hashes[fork])
		if h.noise.IntN(2) == 0 {
			branch = h.commit(i, "Update the branch", branch, hash)
		}
		hash = h.commit(i, "Merge the shop", hash, branch)
	}
	return hash
}

func (h *storedHistory) commit(i int, message string, parents ...string) string {
	h.count++
	return h.git.Commit(message, map[string]string{
		clusterDir + "/perch.yaml":           "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: a, nodeSelector: {}}]\nnodes: [{name: cp-1}]\n",
		clusterDir + "/a/kustomization.yaml": "resources: [etcd.yaml, web.yaml]\n",
		clusterDir + "/a/etcd.yaml":          newPod("etcd", fmt.Sprintf("3.%d.30", h.model[i].etcd)),
		clusterDir + "/a/web.yaml":           newPod("web", strconv.Itoa(h.model[i].web)),
		"shop.yaml":                          strconv.Itoa(h.count),
	}, parents...)
}

// describe returns the verdict on the pull request, and the route of a node at each commit of main once it is merged.
func (h *storedHistory) describe(t *testing.T, engine *Engine, git *gitsrc.Repository, base, tip int) string {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	open := func(hash string) *gitsrc.Commit {
		commit, err := git.Commit(hash)
		check(err)
		return commit
	}
	repo := &repository{git: git, cluster: clusterDir}
	report, err := engine.Review(t.Context(), new(repo.newRevision("main", open(h.ends[base]))), repo.newRevision("change", open(h.ends[tip])))
	check(err)
	text := fmt.Sprintf("valid: %t, steps: %v\nrefusals:\n%swarnings:\n%s", report.IsValid(), report.Steps, describeFindings(report.Refusals), describeFindings(report.Warnings))

	head, err := clusterdir.NewScope(clusterDir).LastChange(t.Context(), open(h.ends[len(h.ends)-1]), gitsrc.Accepted{})
	check(err)
	describeGraph := clusterdir.NewDescriber(clusterDir)
	for running := []int{base}; len(running) > 0; running = h.model[running[0]].parents {
		graph, err := head.Graph(t.Context(), h.hashes[running[0]])
		check(err)
		check(describeGraph(t.Context(), head, &graph))
		planned, err := route.Plan(route.Input{Graph: graph, Repository: unreadCommits{}, Running: h.hashes[running[0]]})
		check(err)
		text += fmt.Sprintf("from %d to %s: steps %v\n", running[0], head.Hash, planned.Steps)
		for _, barrier := range planned.Barriers {
			text += "  waits at " + barrier.Commit + "\n"
			if _, isRead := graph.Commits[barrier.Reached[0]]; isRead { // A node does not read the history before its own commit.
				text += "  for " + barrier.Reached[0] + "\n"
			}
		}
		for _, notice := range planned.Notices {
			text += "  " + notice.Message() + "\n"
		}
	}
	for i, hash := range h.hashes {
		text = strings.NewReplacer(hash, fmt.Sprint("#", i), hash[:12], fmt.Sprint("#", i)).Replace(text)
	}
	return text
}

func TestEngine_IgnoresUnrelatedCommits(t *testing.T) {
	dir := gittest.New(t)
	store := fakes.NewObjectStore(dir)
	git, err := gitsrc.OpenRepository(dir.Dir, gitsrc.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	engine, err := NewEngine(Options{})
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for seed := range uint64(*randomHistories) {
		random := rand.New(rand.NewPCG(seed, 1))
		model, base, tip := drawHistory(random)
		want := storeHistory(store, model, nil).describe(t, engine, git, base, tip)
		if got := storeHistory(store, model, random).describe(t, engine, git, base, tip); got != want {
			t.Errorf("seed %d, %+v\nwith unrelated commits:\n%s\nwithout:\n%s", seed, model, got, want)
		}
		all.WriteString(want)
	}
	for _, result := range []string{"valid: true, steps: [{", "rebase the branch", "cancels that barrier", "were squashed", "which barriers require", "waits at"} {
		if !strings.Contains(all.String(), result) {
			t.Errorf("no history has the result %q", result)
		}
	}
}

func TestEngine_RecognizesRevertWithoutHash(t *testing.T) {
	r := newEtcdRepo(t)
	r.commit("3.5.22", "First")
	r.Write("a/kustomization.yaml", "resources:\n- pod.yaml\n")
	step := r.CommitAll("Prepare the list")
	r.Write("a/web.yaml", newPod("web", "1"))
	r.Edit("a/kustomization.yaml", "- pod.yaml\n", "- pod.yaml\n- web.yaml\n")
	r.CommitAll("Add web" + barrier)
	r.Edit("a/kustomization.yaml", "resources:", "# Another change to the same file.\nresources:")
	r.CommitAll("Comment")
	r.Git("branch", "-f", "main")
	r.Edit("a/kustomization.yaml", "- web.yaml\n", "")
	r.CommitAll(`Revert "Add web"`)
	expectFinding(t, r.review(t).Warnings, "the step "+step[:12]+" (Prepare the list) is not run on its own")
}

func TestEngine_ReadsCloneWithReference(t *testing.T) {
	r := newEtcdRepo(t)
	step := r.commit("3.5.26", "Patch etcd"+barrier)
	r.commit("3.6.16", "Upgrade etcd"+barrier)
	clone := etcdRepo{&gittest.Repo{T: t, Dir: t.TempDir()}}
	r.Git("clone", "-q", "--reference", r.Dir, "file://"+r.Dir, clone.Dir)
	clone.Git("branch", "main", "origin/main")
	expectFinding(t, clone.review(t, step).Refusals, "")
}
