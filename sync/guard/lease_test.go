package guard

import (
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/render/podcheck"
)

func TestListHarmfulSettings_SchedulerLease(t *testing.T) {
	const warning = "this scheduler and the one in Pod kube-system/pod use the same Lease"
	newScheduler := func(flags, config string) render.Manifest {
		return podWithFiles(t, "pod", scheduler, flags, configmap.File{Path: "main", Secret: true, Data: []byte(config)})
	}
	const configured, ownName = "--config=/config/main", "\ufeffleaderElection:\r\n  resourceName: VALUE\r\n"
	for name, c := range map[string]struct{ first, flags, config, want string }{
		"two defaults":                     {want: warning},
		"another profile":                  {flags: configured, config: "profiles: [{schedulerName: batch}]", want: warning},
		"the same name in a flag and file": {first: "--leader-elect-resource-name=VALUE", flags: configured, config: ownName, want: warning},
		"a flag overrides the name":        {flags: configured + ", --leader-elect-resource-name=kube-scheduler", config: ownName, want: warning},
		"a flag turns the election on":     {flags: configured + ", --leader-elect=true", config: "leaderElection: {leaderElect: false}", want: warning},
		"its own name in a file":           {flags: configured + ", --leader-elect=true", config: ownName},
		"its own name in a flag":           {flags: "--leader-elect-resource-name=batch"},
		"its own namespace":                {flags: configured, config: "leaderElection: {resourceNamespace: batch}"},
		"no election by a flag":            {flags: "--leader-elect=false"},
		"no election by a file":            {flags: configured, config: "leaderElection: {leaderElect: false}"},
		"no election in either":            {first: "--leader-elect=false", flags: "--leader-elect=false"},
		"files on the host":                {first: "--config=/host/a", flags: "--config=/host/b"},
		"names from the node":              {first: "'--leader-elect-resource-name=$(NAME)'", flags: "'--leader-elect-resource-name=$(NAME)'"},
		"flags from the node":              {flags: "'$(FLAGS)'"},
	} {
		t.Run(name, func(t *testing.T) {
			expectHarm(t, c.want, newScheduler(c.first, ""), newScheduler(c.flags, c.config))
		})
	}
	t.Run("a stand-in", func(t *testing.T) {
		standIn := newScheduler("", "")
		standIn.Pod.Annotations = map[string]string{podcheck.StandsInForAnnotation: "app=scheduler"}
		expectHarm(t, "", newScheduler("", ""), standIn)
	})
}
