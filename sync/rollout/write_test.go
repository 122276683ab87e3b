package rollout_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// pullingNode lacks the image of one Pod until it has been pulled for a write.
type pullingNode struct {
	node
	lacks *string
	// err is returned in place of the missing image.
	err error
}

func (n pullingNode) FindMissingImages(_ context.Context, set render.Manifests) ([]images.Missing, error) {
	if set.Of(*n.lacks) == nil {
		return nil, nil
	}
	if n.err != nil {
		return nil, n.err
	}
	return []images.Missing{{}}, nil
}

func TestRollout_WritesBothClientsBeforeItWaitsForEither(t *testing.T) {
	const manager, scheduler = "kube-controller-manager", "kube-scheduler"
	for name, tt := range map[string]struct {
		lacks   string
		err     error
		isBad   bool
		outcome lifecycle.Outcome
		want    string
	}{
		"in a change":                    {outcome: lifecycle.Confirmed, want: "+manager +scheduler -scheduler -manager"},
		"unless the second needs a pull": {lacks: scheduler + ".yaml", outcome: lifecycle.Confirmed, want: "+manager -manager pull +scheduler -scheduler"},
		"unless its image is unknown": {
			lacks: scheduler + ".yaml", err: errors.New("the runtime is down"), outcome: lifecycle.Confirmed,
			want: "+manager -manager pull +scheduler -scheduler",
		},
		"but not in its rollback": {
			isBad: true, outcome: lifecycle.RolledBack,
			want: "+manager +scheduler -scheduler -manager +manager -manager +scheduler -scheduler",
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.mustApply(newPacedRevision(t, "c1", []pacedPod{{name: manager}, {name: scheduler}}), lifecycle.Confirmed)
			var steps []string
			var lacks string
			m.Node = pullingNode{node{of: m}, &lacks, tt.err}
			m.rebuild()
			m.Images = func(context.Context, render.Manifests) error {
				if lacks != "" {
					steps = append(steps, "pull")
				}
				lacks = ""
				return nil
			}
			firstAttempts := map[string]int{}
			m.Ending = func(_ context.Context, old render.Manifest, write func() error) (bool, error) {
				name := old.Name[strings.LastIndex(old.Name, "-")+1:]
				steps = append(steps, "+"+name)
				err := write()
				steps = append(steps, "-"+name)
				firstAttempts[old.File] = m.read(old.File).Stamp.Attempt
				return true, err
			}
			m.ReadKubeletView = func(context.Context, render.Manifests) *kubeapi.KubeletView {
				lacks = tt.lacks // The kubelet has removed the image since the preflight checks.
				return nil
			}
			m.judge = func(context.Context, health.DesiredState) error {
				if tt.isBad && !m.Store.State().InProgress.IsRollingBack() {
					return errors.New("the Pods do not start")
				}
				return nil
			}
			m.mustApply(newPacedRevision(t, "c2", []pacedPod{{name: manager, isChanged: true}, {name: scheduler, isChanged: true}}), tt.outcome)
			if got := strings.Join(steps, " "); got != tt.want {
				t.Errorf("got the steps %q, want %q", got, tt.want)
			}
			for file, first := range firstAttempts {
				if m.read(file).Stamp.Attempt == first {
					t.Errorf("%s was not written again after its old Pod had terminated", file)
				}
			}
		})
	}
}

func TestRollout_UpdatesBothClientsInPlace(t *testing.T) {
	m := newMachine(t)
	m.updates()
	newRevision := func(commit, tag string) state.Revision {
		next := revision(commit)
		for _, name := range []string{"kube-controller-manager", "kube-scheduler"} {
			next.Manifests = append(next.Manifests, manifestOf(t, name+".yaml", pod(name, name+":"+tag)+"    command: ["+name+"]\n"))
		}
		return withPods(next)
	}
	m.mustApply(newRevision("c1", "v1.37.1"), lifecycle.Confirmed)
	m.mustApply(newRevision("c2", "v1.37.2"), lifecycle.Confirmed)
	for _, file := range []string{"kube-controller-manager.yaml", "kube-scheduler.yaml"} {
		if m.read(file).Stamp.UID == "" {
			t.Errorf("%s was not updated in place", file)
		}
	}
}
