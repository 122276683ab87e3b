package repocmd

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// findNewestTestedMinor returns the highest minor version in the names of the compatibility page's rows for a component.
func findNewestTestedMinor(t *testing.T, component string) (newest int) {
	t.Helper()
	page, err := os.ReadFile("../../../../../docs/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range regexp.MustCompile(`(?m)^\| (?:`+component+`) [\d., ]*\d\.(\d+) \| Tested`).FindAllSubmatch(page, -1) {
		minor, _ := strconv.Atoi(string(row[1]))
		newest = max(newest, minor)
	}
	return newest
}

func TestUpgrade_WarnsAboutUntestedVersions(t *testing.T) {
	kubernetes, etcd := findNewestTestedMinor(t, "Kubernetes|kubelet"), findNewestTestedMinor(t, "etcd")
	for _, tt := range []struct {
		name, args, want string
	}{
		{name: "the newest tested versions", args: fmt.Sprintf("--to v1.%d.9 --etcd 3.%d.9", kubernetes, etcd)},
		{name: "a later Kubernetes", args: fmt.Sprintf("--to v1.%d.0", kubernetes+1), want: fmt.Sprintf("tested up to Kubernetes 1.%d,", kubernetes)},
		{name: "a later etcd", args: fmt.Sprintf("--etcd 3.%d.0", etcd+1), want: fmt.Sprintf("tested up to etcd 3.%d,", etcd)},
		{name: "a record of a later Kubernetes", args: fmt.Sprintf("--record --to v1.%d.0", kubernetes+1), want: "tested up to Kubernetes"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			result := newUpgradeRepo(t, controlPlaneFiles(nil)).step(tt.args + " --dry-run")
			warnings := strings.Join(result.Warnings, "\n")
			if isWarned := strings.Contains(warnings, "tested up to"); isWarned != (tt.want != "") || !strings.Contains(warnings, tt.want) {
				t.Errorf("got the warnings %q, want %q", warnings, tt.want)
			}
			if len(result.Steps) == 0 {
				t.Error("the plan has no steps")
			}
		})
	}
}

func TestUpgrade_OmitsASchedulerWithItsOwnVersions(t *testing.T) {
	scheduler := controlPlanePod("kube-scheduler", "v0.36.1", "--kubeconfig=/etc/kubernetes/scheduler.conf")
	r := newUpgradeRepo(t, controlPlaneFiles(map[string]string{"a/scheduler.yaml": scheduler}))
	isAboutScheduler := func(warning string) bool {
		return strings.Contains(warning, "omits registry.k8s.io/kube-scheduler:v0.36.1")
	}
	if warnings := r.step("--to v1.37.2 --dry-run").Warnings; !slices.ContainsFunc(warnings, isAboutScheduler) {
		t.Errorf("no warning names the scheduler: %q", warnings)
	}
	r.finish("--to v1.37.2")
	if got := r.read("a/scheduler.yaml"); got != scheduler {
		t.Errorf("the scheduler has changed:\n%s", got)
	}
	if got := r.read("a/api.yaml"); !strings.Contains(got, ":v1.37.2") {
		t.Errorf("the API server has not changed:\n%s", got)
	}
}
