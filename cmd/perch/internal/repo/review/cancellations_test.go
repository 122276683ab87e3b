package review

import "testing"

func (r etcdRepo) checkCancellations(t *testing.T) []Finding {
	t.Helper()
	before, after, err := OpenRevisions(r.Dir, "main", WorkTree, false)
	if err != nil {
		t.Fatal(err)
	}
	warnings, err := CheckCancellations(t.Context(), before, after)
	if err != nil {
		t.Fatal(err)
	}
	return warnings
}

func TestCheckCancellations_FindsIdleTrailers(t *testing.T) {
	r := newEtcdRepo(t)
	plain := r.commit("3.5.22", "Patch etcd")
	step := r.commit("3.5.23", "Prepare")
	later := r.commit("3.5.24", "Take a step"+barrier)
	r.Git("checkout", "-q", "main")
	r.Git("merge", "-q", "--no-ff", "-m", "Merge", "change")
	merge := r.Head()
	r.Git("checkout", "-q", "-b", "copy", step)
	replaced := r.commit("3.5.24", "Take the step again"+barrier)
	for name, c := range map[string]struct{ value, want string }{
		"it names the barrier":            {later[:12], ""},
		"it names the merge of a barrier": {merge, ""},
		"it names the step":               {step[:12], "is the step of the barrier " + later[:12]},
		"it names another commit":         {plain, "is no barrier"},
		"it names a copy of the barrier":  {replaced, "the history has no commit " + replaced[:12]},
		"it names an unknown commit":      {"0123456789ab", "the history has no commit"},
		"it has no hash":                  {"true", "not a hash"},
	} {
		t.Run(name, func(t *testing.T) {
			r.Git("checkout", "-q", "-B", "change", "main")
			r.commit("3.5.25", "Fix it\n\nCancel-Barrier: "+c.value)
			expectFinding(t, r.checkCancellations(t), c.want)
		})
	}

	t.Run("a trailer that has been merged is not reported again", func(t *testing.T) {
		r.Git("checkout", "-q", "-B", "change", "main")
		r.commit("3.5.25", "Fix it\n\nCancel-Barrier: "+step)
		r.Git("branch", "-f", "main")
		r.commit("3.5.26", "Patch etcd")
		expectFinding(t, r.checkCancellations(t), "")
	})
}
