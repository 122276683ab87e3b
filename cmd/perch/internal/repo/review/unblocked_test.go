package review

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func (r etcdRepo) addOverride(override string) {
	r.Edit("perch.yaml", "nodes:", "overrides: ["+override+"]\nnodes:")
}

// merge makes the commits of the branch the base of the next review.
func (r etcdRepo) merge() { r.Git("branch", "-f", "main", "HEAD") }

func TestEngine_FindsTheChangeThatAnOverrideLetsThrough(t *testing.T) {
	const override = "{guard: EtcdPatchVersion, of: kube-system/etcd 3.5.21 -> 3.6.16, reason: Tested in staging.}"

	t.Run("it compares a node with the commit before the refused one", func(t *testing.T) {
		r := newEtcdRepo(t)
		refused := r.commit("3.6.15", "Upgrade etcd")
		r.commit("3.6.16", "Patch etcd")
		r.Write("a/pod.yaml", "invalid")
		r.CommitAll("Break the overlay")
		r.commit("3.6.16", "Repair the overlay")
		r.merge()
		r.addOverride(override)
		report := r.review(t)
		if u := report.Unblocked; len(u) != 1 || !u[0].IsRefused || u[0].Commit != refused || !slices.Equal(u[0].Nodes, []string{"cp-1"}) {
			t.Errorf("unblocked = %+v, want commit %s on cp-1", u, refused)
		}
		if restarts := report.DescribeChanges().Restarts; restarts != 1 {
			t.Errorf("restarts = %d, want 1", restarts)
		}
		expectFinding(t, report.Overridden, "lets the refused commit "+refused[:12]+" (Upgrade etcd) through")
		expectFinding(t, report.Overridden, `reason: "Tested in staging."`)
		expectFinding(t, report.Irreversible, "3.6")
		expectFinding(t, report.Refusals, "")
	})

	t.Run("it does not assume that nodes have missed acceptable commits", func(t *testing.T) {
		r := newEtcdRepo(t)
		r.commit("3.5.26", "Patch etcd")
		r.commit("3.6.16", "Upgrade etcd")
		r.merge()
		r.addOverride(override)
		report := r.review(t)
		if u := report.Unblocked; len(u) != 1 || u[0].IsRefused || report.DescribeChanges().Restarts > 0 {
			t.Errorf("unblocked = %+v, want no prediction", u)
		}
	})

	t.Run("it names the last change to Pods if only a node knows the refusal", func(t *testing.T) {
		r := newEtcdRepo(t)
		last := r.commit("3.5.22", "Patch etcd")
		r.Write("README.md", "")
		r.CommitAll("Add a README")
		r.merge()
		r.addOverride("{guard: Rehearsal, of: rehearsal for content 0123456789ab, reason: A false alarm.}")
		report := r.review(t)
		expectFinding(t, report.Overridden, last[:12]+` (Patch etcd), and where a node has refused it, Pod kube-system/etcd restarts`)
		expectFinding(t, report.Overridden, `the Pods that have changed since; reason: "A false alarm."`)
		if u := report.Unblocked; len(u) != 1 || u[0].IsRefused {
			t.Errorf("unblocked = %+v, want no prediction", u)
		}
	})

	t.Run("it predicts no refusal for a change that later barriers divide", func(t *testing.T) {
		r := newEtcdRepo(t)
		refused := r.commit("3.6.16", "Upgrade etcd")
		r.commit("3.7.3", "Upgrade etcd again\n\nBarrier: true")
		r.merge()
		r.addOverride(override)
		report := r.review(t)
		expectFinding(t, report.Refusals, "")
		expectFinding(t, report.Overridden, refused[:12]+" (Upgrade etcd) through, with which Pod kube-system/etcd restarts")
	})

	t.Run("it compares with the commit before a refused barrier", func(t *testing.T) {
		r := newEtcdRepo(t)
		r.commit("3.6.16", "Upgrade etcd\n\nBarrier: true")
		r.merge()
		r.addOverride(override)
		if restarts := r.review(t).DescribeChanges().Restarts; restarts != 1 {
			t.Errorf("restarts = %d, want 1", restarts)
		}
	})

	t.Run("it stops at a commit whose files the clone lacks", func(t *testing.T) {
		r := newEtcdRepo(t)
		blob := strings.TrimSpace(r.Git("rev-parse", "HEAD:a/pod.yaml"))
		r.commit("3.6.16", "Upgrade etcd")
		r.merge()
		if err := os.Remove(filepath.Join(r.Dir, ".git", "objects", blob[:2], blob[2:])); err != nil {
			t.Fatal(err)
		}
		r.addOverride(override)
		expectFinding(t, r.review(t).Overridden, "may suppress")
	})

	t.Run("the alias in place of the name lets nothing through", func(t *testing.T) {
		r := newEtcdRepo(t)
		r.addOverride(override)
		r.commit("3.6.16", "Upgrade etcd")
		r.merge()
		r.Edit("perch.yaml", "EtcdPatchVersion", "VersionSkew")
		if report := r.review(t); len(report.Unblocked) > 0 {
			t.Errorf("unblocked = %+v", report.Unblocked)
		}
	})

	t.Run("another name and a reason let nothing through", func(t *testing.T) {
		r := newEtcdRepo(t)
		const aliased = "{guard: VersionSkew, of: kube-system/etcd 3.5.21 -> 3.6.16}"
		r.addOverride(aliased)
		r.commit("3.6.16", "Upgrade etcd")
		r.merge()
		r.Edit("perch.yaml", aliased, override)
		report := r.review(t)
		if len(report.Unblocked)+len(report.Overridden)+report.DescribeChanges().Restarts > 0 {
			t.Errorf("unblocked = %+v, overridden = %v", report.Unblocked, report.Overridden)
		}
	})
}

func TestEngine_RejectsAnUnknownNameOnlyInTheLaterRevision(t *testing.T) {
	const misspelled = "{guard: EtcdVersoin, of: a}"
	r := newEtcdRepo(t)
	r.addOverride(misspelled)
	r.CommitAll("Add an override")
	r.merge()
	expectFinding(t, r.review(t).Errors, `perch.yaml line 4: overrides[0].guard: unknown guard "EtcdVersoin"; did you mean "EtcdVersion"?`)

	step := r.commit("3.5.22", "Patch etcd")
	r.Edit("perch.yaml", misspelled, "")
	r.commit("3.6.16", "Upgrade etcd"+barrier)
	report := r.review(t, step)
	expectFinding(t, slices.Concat(report.Errors, report.EarlierErrors), "")
	if len(report.Refusals) != 1 || report.Refusals[0].Rule != "EtcdPatchVersion" {
		t.Errorf("refusals:\n%s", describeFindings(report.Refusals))
	}
}

func TestEngine_RejectsAnOverrideWhoseValueComesBack(t *testing.T) {
	const leftover = oneNode + "\noverrides: [{guard: TokenKey, of: kube-system/kube-apiserver without --service-account-key-file=/b}]"
	server := func(flags string) string {
		return "apiVersion: v1\nkind: Pod\nmetadata: {name: kube-apiserver, namespace: kube-system}\n" +
			"spec: {containers: [{name: a, image: 'a:v1.37.2', command: [kube-apiserver, --service-account-key-file=/a" + flags + "]}]}\n"
	}
	for flags, want := range map[string]string{", --service-account-key-file=/b": "remove the override", ", --service-account-key-file=/c": ""} {
		report := reviewFiles(t, Options{}, newTree(leftover, server("")), newTree(leftover, server(flags)))
		expectFinding(t, report.Errors, want)
	}
}
