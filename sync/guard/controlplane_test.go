package guard

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

const (
	apiServerWords = "etcd=etcd:3.6.16 kube-apiserver=a:v1.37.2 "
	managerWords   = "kube-controller-manager=c:v1.37.2 "
	schedulerWords = "kube-scheduler=s:v1.37.2 "

	lostManager   = "kube-system/kube-controller-manager 1.37.2 beside kube-system/kube-apiserver"
	lostScheduler = "kube-system/kube-scheduler 1.37.2 beside kube-system/kube-apiserver"
)

func TestCheck_KeepsTheClientsOfAnAPIServer(t *testing.T) {
	const all = apiServerWords + managerWords + schedulerWords
	for _, tt := range []struct {
		name, before, after     string
		isRemedy, isDriftRepair bool
		want                    []string
	}{
		{name: "the scheduler is lost", before: all, after: apiServerWords + managerWords, want: []string{lostScheduler}},
		{name: "the controller manager is lost", before: all, after: apiServerWords + schedulerWords, want: []string{lostManager}},
		{name: "both are lost", before: all, after: apiServerWords, want: []string{lostManager, lostScheduler}},
		{name: "the Pod is renamed", before: all, after: apiServerWords + managerWords + "main(kube-scheduler)=s:v1.37.2"},
		{name: "the Pod runs an unknown build", before: all, after: apiServerWords + managerWords + "kube-scheduler()=custom:1"},
		{name: "a second scheduler is removed", before: all + "batch(kube-scheduler)=s:v1.37.2", after: all},
		{name: "the node had no scheduler", before: apiServerWords + managerWords, after: apiServerWords + managerWords},
		{name: "the node has no API server", before: managerWords + schedulerWords, after: managerWords},
		{name: "the node gets its first API server", before: managerWords + schedulerWords, after: apiServerWords + managerWords},
		{name: "a rollback or a fix removes it", before: all, after: apiServerWords, isRemedy: true},
		{name: "a drift repair removes it", before: all, after: apiServerWords, isDriftRepair: true},
		{
			name: "the API server is removed too", before: all, after: "etcd=etcd:3.6.16",
			want: []string{"kube-system/kube-apiserver 1.37.2"},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			change := Change{Before: node(t, tt.before), After: node(t, tt.after), IsRemedy: tt.isRemedy, IsDriftRepair: tt.isDriftRepair}
			objects(t, change, nodeselect.LastControlPlanePod, tt.want...)
		})
	}
	t.Run("the override for etcd remains sufficient", func(t *testing.T) {
		server := apiServerWithFlags(t, "--etcd-servers=http://localhost:2379")
		change := Change{Before: append(node(t, "etcd=etcd:3.6.16 "+schedulerWords), server...), After: server}
		objects(t, change, nodeselect.LastControlPlanePod, "kube-system/etcd 3.6.16 used by kube-system/api")
	})
}

func TestOverrideWarnings_ReportsAnOverrideThatStillAllowsRemovingAClient(t *testing.T) {
	for of, words := range map[string]string{lostManager: managerWords, lostScheduler: schedulerWords} {
		overrides := []nodeselect.Override{{Guard: nodeselect.LastControlPlanePod, Of: of}}
		warnings := OverrideWarnings(overrides, node(t, apiServerWords+words))
		if len(warnings) != 1 || !strings.Contains(warnings[0].Problem, of) {
			t.Errorf("warnings = %v, want one about %q", warnings, of)
		}
		if warnings := OverrideWarnings(overrides, node(t, apiServerWords)); len(warnings) > 0 {
			t.Errorf("warnings after the removal = %v, want none", warnings)
		}
	}
}
