package restore

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup/drill"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/temppod"
)

// exitedRuntime is a container runtime in which etcd has exited.
type exitedRuntime struct {
	temppod.Node
	exit kubelet.Exit
}

func (r exitedRuntime) ExitedContainers(context.Context, render.Manifest) (map[string]kubelet.Exit, error) {
	return map[string]kubelet.Exit{"etcd": r.exit}, nil
}

func TestRunner_SaysWhyEtcdExits(t *testing.T) {
	const log = `{"level":"info","msg":"Running: "}` + "\n" + `{"level":"fatal","msg":"discovery failed","error":"open /var/lib/etcd/.touch: permission denied"}`
	member, err := render.Parse("etcd.yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: etcd}\nspec: {containers: [{name: etcd, image: etcd}]}"))
	check(t, err)
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, member.File), member.Data, 0o600))
	startedAt := time.Now()
	for finishedAt, want := range map[time.Time]string{
		startedAt.Add(time.Second):  "etcd exited with code 1: open /var/lib/etcd/.touch: permission denied",
		startedAt.Add(-time.Second): "", // That container had the old data.
	} {
		runtime := exitedRuntime{exit: kubelet.Exit{Code: 1, FinishedAt: finishedAt, Log: log}}
		r := &Runner{dir: manifestdir.New(dir), memberStartedAt: startedAt, machine: Machine{Drills: &drill.Runner{Runner: temppod.Runner{Node: runtime}}}}
		if got := r.describeMemberExit(t.Context(), member, nil); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
