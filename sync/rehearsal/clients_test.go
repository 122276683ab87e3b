package rehearsal

import (
	"slices"
	"testing"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/temppod"
)

func TestRehearser_ReportsTheSchedulerThatHasWorked(t *testing.T) {
	for name, tt := range map[string]struct {
		faults     []string
		overridden []string
		want       bool
	}{
		"its check passes":              {want: true},
		"its check fails on both sides": {faults: []string{CheckScheduling, CheckScheduling}},
		"its check is overridden":       {overridden: []string{CheckScheduling}},
	} {
		t.Run(name, func(t *testing.T) {
			r, c := newScriptedCluster(t, tt.faults...)
			c.writeFile("binpack.yaml", "profiles: [{schedulerName: binpack}]\n")
			second := c.parseClient("name: kube-scheduler", "name: binpack", "--v=1", "--config=/files/binpack.yaml")
			change := c.newChange(parse(t, apiServerYAML))
			change.Installed = append(change.Installed, second)
			change.Resulting = append(change.Resulting, second)
			change.OverriddenChecks = tt.overridden
			results := Results{runChecks(t, r, change)}
			if results.HasWorkingClient(c.parseClient().Digest) != tt.want || results.HasWorkingClient(second.Digest) {
				t.Errorf("results = %+v, want only the default scheduler to have worked: %t", results, tt.want)
			}
		})
	}
}

func TestRehearser_ReportsNoClientWhoseCheckProvesTooLittle(t *testing.T) {
	pki := newPKI(t)
	newManager := func(certificate string) render.Manifest {
		flags := "--cluster-signing-key-file=@ca.key --cluster-signing-cert-file=@" + certificate
		return newComponent(t, controlplane.ControllerManager, flags, pki)
	}
	withScheduler := newManager("ca.crt")
	scheduler := newComponent(t, controlplane.Scheduler, "", pki).Pod.Spec.Containers[0]
	scheduler.Name = "scheduler"
	withScheduler.Pod.Spec.Containers = append(withScheduler.Pod.Spec.Containers, scheduler)
	for name, tt := range map[string]struct {
		manager render.Manifest
		want    bool
	}{
		"a good signer":                    {newManager("ca.crt"), true},
		"no controller manager":            {newComponent(t, controlplane.Scheduler, "", pki), false},
		"a signer with two certificates":   {newManager("bundle.crt"), false},
		"a Pod with an untested scheduler": {withScheduler, false},
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := newScriptedCluster(t)
			passed := Result{Checks: []CheckResult{{Name: CheckControllers, Verdict: temppod.Passed}}}
			got := r.listWorkingClients(Change{Resulting: render.Manifests{tt.manager}}, passed)
			if slices.Contains(got, tt.manager.Digest) != tt.want {
				t.Errorf("listWorkingClients() = %v, want the controller manager: %t", got, tt.want)
			}
		})
	}
}
