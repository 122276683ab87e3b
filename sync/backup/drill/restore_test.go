package drill

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// stuckNode is a node on which no container ever runs.
type stuckNode struct{ scriptedNode }

func (*stuckNode) ExitedContainers(context.Context, render.Manifest) (map[string]kubelet.Exit, error) {
	return nil, nil //nolint:nilnil // No container has exited.
}

func TestRunner_StopsWaitingForAContainerThatCannotBeCreated(t *testing.T) {
	member, err := render.Parse("etcd.yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: etcd}\nspec: {containers: [{name: etcd, image: 'etcd:3.7.3', command: [etcd]}]}"))
	if err != nil {
		t.Fatal(err)
	}
	r := newRunner(t)
	r.Node = &stuckNode{}
	r.HasStarted = func(context.Context, render.Manifest) bool { return false }
	synctest.Test(t, func(t *testing.T) {
		const failureTime = 20 * time.Second
		started := time.Now()
		r.CheckCanStart = func(context.Context, render.Manifest) error {
			if time.Since(started) < failureTime {
				return nil
			}
			return errors.New("CreateContainerError")
		}
		var reports []time.Duration
		err := r.RestoreSnapshot(t.Context(), Request{Dir: t.TempDir(), Member: member, OnWait: func(string) { reports = append(reports, time.Since(started)) }}, nil)
		if err == nil || !strings.Contains(err.Error(), "CreateContainerError") || time.Since(started) > failureTime+startCheckInterval {
			t.Errorf("error = %v after %s, want the kubelet's error at once", err, time.Since(started))
		}
		if len(reports) != 1 || reports[0] > 10*time.Second {
			t.Errorf("the wait was reported after %v, want once within ten seconds", reports)
		}
	})
}
