package agent

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/state"
)

func TestSuspicion_FindsTheUpdateToBlame(t *testing.T) {
	const local, balancer = "https://127.0.0.1:6443", "https://api.example.com:6443"
	files := []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "web"}
	for name, test := range map[string]struct {
		// updates lists the Pod that each update has restarted. They are 40 minutes apart, and the Pod fails after the last one.
		updates                 []string
		failing, server, edited string
		// wasUnhealthy is true if the Pod was already unhealthy before the last update.
		wasUnhealthy                         bool
		isExplained, isInSoak, isOutOfMemory bool
		delay                                time.Duration
		// want is the number of the update, or zero.
		want state.Tick
	}{
		"any update may break an ordinary Pod":                 {updates: []string{"web", "kube-scheduler"}, failing: "web", want: 2},
		"a Pod that was unhealthy blames the update before":    {updates: []string{"web", "etcd"}, failing: "web", wasUnhealthy: true, want: 1},
		"a scheduler ignores an update of another Pod":         {updates: []string{"web"}, failing: "kube-scheduler", server: local},
		"a scheduler blames its own update":                    {updates: []string{"kube-scheduler", "web"}, failing: "kube-scheduler", server: local, want: 1},
		"an update that is older than an hour is not blamed":   {updates: []string{"kube-scheduler", "web", "web"}, failing: "kube-scheduler", server: local},
		"a scheduler blames an update of etcd":                 {updates: []string{"etcd"}, failing: "kube-scheduler", server: local, want: 1},
		"another Pod may be the scheduler's load balancer":     {updates: []string{"web"}, failing: "kube-scheduler", server: balancer, want: 1},
		"so it may if the scheduler's server is unknown":       {updates: []string{"web"}, failing: "kube-scheduler", want: 1},
		"a controller manager is no load balancer":             {updates: []string{"kube-controller-manager"}, failing: "kube-scheduler", server: balancer},
		"the advertised address is the local server":           {updates: []string{"web"}, failing: "kube-scheduler", server: "https://192.0.2.1:6443"},
		"any other address may be a load balancer":             {updates: []string{"web"}, failing: "kube-scheduler", server: "https://192.0.2.10:6443", want: 1},
		"a node without an update blames none":                 {failing: "web"},
		"a failure with another explanation blames none":       {updates: []string{"web"}, failing: "web", isExplained: true},
		"an old update is blamed during its soak":              {updates: []string{"web"}, failing: "web", delay: time.Hour, isInSoak: true, want: 1},
		"it is not blamed afterward":                           {updates: []string{"web"}, failing: "web", delay: time.Hour},
		"a lack of memory blames the Pod's own update":         {updates: []string{"web", "etcd"}, failing: "web", isOutOfMemory: true, want: 1},
		"without one, it blames the newest update":             {updates: []string{"etcd", "etcd"}, failing: "web", isOutOfMemory: true, want: 2},
		"an edit of the Pod explains its failure":              {updates: []string{"web"}, failing: "web", edited: "web"},
		"an edit of another Pod does not":                      {updates: []string{"etcd"}, failing: "web", edited: "kube-scheduler", want: 1},
		"an edit of a server explains an untouched Pod":        {updates: []string{"etcd"}, failing: "web", edited: "kube-apiserver"},
		"an edit of a server does not explain a restarted Pod": {updates: []string{"web"}, failing: "web", edited: "kube-apiserver", want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := suspicion{node: "cp-1", editedFiles: []string{test.edited}}
			for _, file := range files {
				text := fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\nspec: {containers: [{name: c, image: i, command: [%[1]s, '--master=%s', --advertise-address=192.0.2.1]}]}\n", file, test.server)
				manifest, err := render.Parse(file, []byte(text))
				if err != nil {
					t.Fatal(err)
				}
				s.installed = append(s.installed, manifest)
			}
			at := time.Unix(1_700_000_000, 0)
			for i, restarted := range test.updates {
				at = at.Add(40 * time.Minute)
				update := state.Update{Tick: state.Tick(i + 1), Digest: strings.Repeat("d", i+1), ConfirmedAt: at}
				update.Unchanged = slices.DeleteFunc(slices.Clone(files), func(file string) bool { return file == restarted })
				if test.wasUnhealthy && i == len(test.updates)-1 {
					update.Unhealthy = []string{test.failing}
				}
				s.stored.AddUpdate(update, nil)
				s.stored.Confirmed = &state.Origin{Digest: update.Digest}
			}
			failure := newFailure{FailingPod: state.FailingPod{File: test.failing, Since: at.Add(time.Minute + test.delay)}, isExplained: func(time.Time) bool { return test.isExplained }}
			if test.isOutOfMemory {
				failure.OOMKilledAt = failure.Since
			}
			if got := s.findUpdate(failure, func(state.Update) bool { return test.isInSoak }); got != test.want {
				t.Errorf("got update %d, want %d", got, test.want)
			}
		})
	}
}
