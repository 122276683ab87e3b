package review

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// addCluster adds a cluster with one node for each Pod.
func addCluster(files fstest.MapFS, dir string, pods ...string) fstest.MapFS {
	overlays, nodes := "", ""
	for i, pod := range pods {
		name := "cp-" + string(rune('1'+i))
		overlays += "- {path: " + name + ", nodeNames: [" + name + "]}\n"
		nodes += "- name: " + name + "\n"
		files[dir+"/"+name+"/kustomization.yaml"] = &fstest.MapFile{Data: []byte("resources: [pod.yaml]\n")}
		files[dir+"/"+name+"/pod.yaml"] = &fstest.MapFile{Data: []byte(pod)}
	}
	files[dir+"/perch.yaml"] = &fstest.MapFile{Data: []byte("apiVersion: perch/v1alpha1\nkind: Fleet\noverlays:\n" + overlays + "nodes:\n" + nodes)}
	return files
}

func TestEngine_FindsUntestedVersions(t *testing.T) {
	server := func(version string, flags ...string) string { return newPod("kube-apiserver", version, flags...) }
	old, final, emulating := server("v1.34.3"), server("v1.35.1"), server("v1.35.1", "--emulated-version=1.34")
	for name, c := range map[string]struct {
		staging, before, after []string
		want                   string
	}{
		"staging has reverted the upgrade":     {[]string{old}, []string{old}, []string{emulating}, "kube-apiserver would rise to 1.35.1, but staging runs 1.34.3"},
		"staging still emulates":               {[]string{emulating}, []string{emulating}, []string{final}, "the emulated version of kube-apiserver would rise to 1.35"},
		"one node of staging lags":             {[]string{final, old}, []string{old}, []string{emulating}, "would rise"},
		"staging has an older patch release":   {[]string{old}, []string{old}, []string{server("v1.34.4")}, "would rise to 1.34.4"},
		"staging has an older etcd":            {[]string{newPod("etcd", "3.6.5-0")}, []string{newPod("etcd", "3.6.5-0")}, []string{newPod("etcd", "3.6.6-0")}, "etcd would rise"},
		"staging is ahead":                     {[]string{final}, []string{old}, []string{emulating}, ""},
		"production is ahead and unchanged":    {[]string{old}, []string{final}, []string{server("v1.35.1", "--v=2")}, ""},
		"production goes down, but not as far": {[]string{old}, []string{server("v1.35.2")}, []string{final}, ""},
		"a node joins production":              {[]string{old}, []string{final}, []string{final, final}, ""},
		"it joins with a higher version":       {[]string{old}, []string{old}, []string{old, final}, "would rise"},
	} {
		t.Run(name, func(t *testing.T) {
			engine, err := NewEngine(Options{})
			if err != nil {
				t.Fatal(err)
			}
			before := Revision{repository: addCluster(fstest.MapFS{}, "production", c.before...)}.InCluster("production")
			after := Revision{repository: addCluster(addCluster(fstest.MapFS{}, "staging", c.staging...), "production", c.after...)}.InCluster("production")
			found, err := engine.CheckPromotion(t.Context(), before, after, "staging")
			if err != nil {
				t.Fatal(err)
			}
			expectReason(t, found, c.want)
			if _, err := engine.CheckPromotion(t.Context(), before, after, "stagign"); err == nil {
				t.Error("a cluster that does not exist has passed")
			}
		})
	}
}

func expectReason(t *testing.T, reasons []string, want string) {
	t.Helper()
	if text := strings.Join(reasons, "\n"); !strings.Contains(text, want) || (want == "" && text != "") {
		t.Errorf("want %q, got:\n%s", want, text)
	}
}

// promotionRepo has the clusters staging and production, and the remote branch that production follows.
type promotionRepo struct{ *gittest.Repo }

func newPromotionRepo(t *testing.T, etcdVersion string) promotionRepo {
	r := promotionRepo{gittest.New(t)}
	for _, dir := range []string{"staging", "production"} {
		r.Write(dir+"/perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\n"+oneNode+"\n")
		r.Write(dir+"/a/kustomization.yaml", "resources: [etcd.yaml, web.yaml]\n")
	}
	r.writeBoth("web", "1")
	r.commitBoth("Add the clusters", "etcd", etcdVersion)
	r.Git("update-ref", "refs/remotes/origin/production", "HEAD")
	return r
}

func (r promotionRepo) writeBoth(program, version string, flags ...string) {
	r.Write("staging/a/"+program+".yaml", newPod(program, version, flags...))
	r.Write("production/a/"+program+".yaml", newPod(program, version, flags...))
}

func (r promotionRepo) commitBoth(message, program, version string, flags ...string) string {
	r.writeBoth(program, version, flags...)
	return r.CommitAll(message)
}

func (r promotionRepo) expectPromotion(t *testing.T, want string) {
	t.Helper()
	before, after, err := OpenRevisions(r.Dir+"/production", "origin/production", "HEAD", false)
	if err != nil {
		t.Fatal(err)
	}
	engine, err := NewEngine(Options{})
	if err != nil {
		t.Fatal(err)
	}
	reasons, err := engine.CheckPromotion(t.Context(), before, after, "staging")
	if err != nil {
		t.Fatal(err)
	}
	expectReason(t, reasons, want)
}

func (r promotionRepo) reviewLastCommit(t *testing.T, dir string) Report {
	t.Helper()
	report, err := reviewSince(t, r.Dir+"/"+dir, "HEAD~1", Options{})
	if err != nil {
		t.Fatal(err)
	}
	return report
}

func TestEngine_ChecksPromotion(t *testing.T) {
	t.Run("a step with a reverted change needs a cancellation", func(t *testing.T) {
		r := newPromotionRepo(t, "3.6.16")
		bad := r.commitBoth("Add a flag", "etcd", "3.6.16", "--log-level=debug")
		later := r.commitBoth("Upgrade web"+barrier, "web", "2")
		r.expectPromotion(t, "")
		r.Git("revert", "--no-edit", bad)
		r.expectPromotion(t, "would run commit "+bad[:12])
		r.Git("commit", "--allow-empty", "-m", "Skip the step", "-m", "Cancel-Barrier: "+later)
		r.expectPromotion(t, "")
	})

	t.Run("a step may have a change that a later one replaces", func(t *testing.T) {
		r := newPromotionRepo(t, "3.6.16")
		r.commitBoth("Add a flag", "etcd", "3.6.16", "--log-level=debug")
		r.commitBoth("Upgrade web"+barrier, "web", "2")
		r.commitBoth("Remove the flag", "etcd", "3.6.16")
		r.expectPromotion(t, "")
	})

	t.Run("a step does not rise above the other cluster", func(t *testing.T) {
		r := newPromotionRepo(t, "3.6.16")
		r.commitBoth("Patch etcd", "etcd", "3.6.18")
		later := r.commitBoth("Upgrade web"+barrier, "web", "2")
		r.commitBoth("Take the earlier patch", "etcd", "3.6.17")
		r.expectPromotion(t, "etcd would rise to 3.6.18, but staging runs 3.6.17")
		r.expectPromotion(t, "Cancel-Barrier: "+later[:12])
	})

	t.Run("changes whose sum is refused can be repeated as barriers", func(t *testing.T) {
		r := newPromotionRepo(t, "3.6.8")
		r.commitBoth("Patch etcd", "etcd", "3.6.16")
		r.commitBoth("Upgrade etcd", "etcd", "3.7.3")
		r.expectPromotion(t, "the nodes would refuse")
		r.Commit("production/a/etcd.yaml", newPod("etcd", "3.6.16"))
		expectFinding(t, r.reviewLastCommit(t, "production").Refusals, "")
		r.commitBoth("Upgrade etcd"+barrier, "etcd", "3.7.3")
		r.expectPromotion(t, "")
	})
}

func TestEngine_AcceptsRevertOfUnpromotedChange(t *testing.T) {
	r := newPromotionRepo(t, "3.6.16")
	upgrade := r.commitBoth("Upgrade etcd"+barrier, "etcd", "3.7.3")
	r.Revert()

	t.Run("the cluster's branch lacks the change", func(t *testing.T) {
		report := r.reviewLastCommit(t, "production")
		expectFinding(t, report.Refusals, "")
		expectFinding(t, report.Warnings, "nodes that follow origin/production accept this change")
	})
	t.Run("a cluster without a branch has received it", func(t *testing.T) {
		expectFinding(t, r.reviewLastCommit(t, "staging").Refusals, "EtcdVersion")
	})
	t.Run("the change has been promoted", func(t *testing.T) {
		r.Git("update-ref", "refs/remotes/origin/production", upgrade)
		expectFinding(t, r.reviewLastCommit(t, "production").Refusals, "EtcdVersion")
	})
	t.Run("the branch has it, and lags for another reason", func(t *testing.T) {
		r.Git("reset", "-q", "--hard", upgrade)
		r.commitBoth("Upgrade web", "web", "2")
		r.commitBoth("Downgrade etcd", "etcd", "3.6.16")
		expectFinding(t, r.reviewLastCommit(t, "production").Refusals, "EtcdVersion")
	})
}
