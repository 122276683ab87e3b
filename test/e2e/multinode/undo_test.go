//go:build e2efleet

package multinode

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/cluster"
)

// startPerch runs a command on a node in the background, which must succeed.
func (r *recovery) startPerch(ctx context.Context, commands *sync.WaitGroup, m *cluster.Member, args ...string) (readOutput func() string) {
	t := r.t
	log := filepath.Join(t.TempDir(), "perch.log")
	commands.Go(func() {
		out, err := m.DoInto(ctx, log, m.Agent().Command(args...)...)
		if r.Say("%s:\n%s", m.Name, out); err != nil {
			t.Errorf("perch %q on %s: %v", args, m.Name, err)
		}
	})
	return func() string {
		out, _ := os.ReadFile(log) // The file may not exist yet.
		return string(out)
	}
}

// findPrintedCommand returns the arguments of the command that a restore has printed for the other nodes, or nil.
func findPrintedCommand(output string) []string {
	match := regexp.MustCompile(`(?m)^  perch (.*)\n`).FindStringSubmatch(output)
	if match == nil {
		return nil
	}
	return strings.Fields(strings.ReplaceAll(match[1], "'", "")) // No word has a space.
}

func (r *recovery) createNamespace(ctx context.Context, name string) {
	r.t.Helper()
	r.await(time.Minute, "the namespace "+name+" is created", func() bool {
		err := r.Do(ctx, http.MethodPost, "/api/v1/namespaces", map[string]any{"metadata": map[string]string{"name": name}}, nil)
		return err == nil || strings.Contains(err.Error(), "409: ")
	})
}

func (r *recovery) releaseAll(ctx context.Context) {
	r.t.Helper()
	r.awaitWell(ctx, r.Nodes[:]...)
	for _, m := range r.Nodes {
		r.runPerch(ctx, m, "release")
	}
}

// cancelsAnUndo interrupts an undo on one node, while the others keep the restored cluster running.
func (r *recovery) cancelsAnUndo(t *testing.T) {
	ctx := limit(t, 10*time.Minute)
	first := r.Nodes[0]
	log := filepath.Join(t.TempDir(), "perch.log")
	undoCtx, interrupt := context.WithCancel(ctx)
	var undo sync.WaitGroup
	defer undo.Wait()
	defer interrupt()
	undo.Go(func() {
		_, _ = first.DoInto(undoCtx, log, first.Agent().Command("etcd", "restore", "--undo", "--yes")...) // It is interrupted.
	})
	r.await(2*time.Minute, "the undo waits for the others", func() bool {
		out, _ := os.ReadFile(log) // The file may not exist yet.
		return strings.Contains(string(out), "the restored cluster still answers")
	})
	interrupt()
	undo.Wait()
	r.createNamespace(ctx, "during-undo")
	r.runPerch(ctx, first, "etcd", "restore", "--cancel-undo", "--yes")
	r.awaitWell(ctx, r.Nodes[:]...)
	r.runPerch(ctx, first, "release") // The other nodes were never held.
}

// undoesTheRestore follows restoresABackup, whose nodes have stopped one after the other and so have kept different data.
func (r *recovery) undoesTheRestore(t *testing.T) {
	ctx := limit(t, 10*time.Minute)
	watch := r.watchNamespaces(ctx)
	if !watch.has("shop") {
		t.Fatal("the restored namespace is missing")
	}
	var commands sync.WaitGroup
	defer commands.Wait()
	began := time.Now()
	readFirst := r.startPerch(ctx, &commands, r.Nodes[0], "etcd", "restore", "--undo", "--yes")
	r.await(2*time.Minute, "the first node prints the command", func() bool { return findPrintedCommand(readFirst()) != nil })
	for _, m := range r.Nodes[1:] {
		r.startPerch(ctx, &commands, m, append(findPrintedCommand(readFirst()), "--yes")...)
	}
	commands.Wait()
	r.Say("RESULT the undo takes %.1f s", time.Since(began).Seconds())

	r.createNamespace(ctx, "after-undo")
	r.await(2*time.Minute, "the watch has seen the new namespace", func() bool { return watch.has("after-undo") })
	if watch.has("shop") || !watch.has("newest") {
		t.Errorf("shop exists = %t, newest exists = %t; want the last data from before the restore", watch.has("shop"), watch.has("newest"))
	}
	r.releaseAll(ctx)
}

// joinsTogether restores as the manual says, in a cluster that also has an agent on a worker.
func (r *recovery) joinsTogether(t *testing.T) {
	ctx := limit(t, 10*time.Minute)
	first := r.Nodes[0]
	r.createNamespace(ctx, "shop")
	r.createSecret(ctx, "shop")
	worker := map[string]any{"metadata": map[string]any{"name": "w-2", "labels": map[string]string{"perch/group": "workers"}}}
	if err := r.Do(ctx, http.MethodPost, "/api/v1/nodes", worker, nil); err != nil {
		t.Fatal(err)
	}
	backup := filepath.Base(strings.Fields(r.runPerch(ctx, first, "etcd", "backup"))[1]) + ".age"
	r.deleteNamespace(ctx)

	var commands sync.WaitGroup
	defer commands.Wait()
	readFirst := r.startPerch(ctx, &commands, first, "etcd", "restore", backup, "--identity", r.identity, "--yes")
	r.await(5*time.Minute, "the first node waits for the others", func() bool { return strings.Contains(readFirst(), "the old cluster still answers") })
	began := time.Now()
	for _, m := range r.Nodes[1:] {
		r.startPerch(ctx, &commands, m, append(findPrintedCommand(readFirst()), "--yes")...)
	}
	r.wantSecret(ctx, "shop")
	r.Say("RESULT with the joining nodes together, the API works %.1f s after their command", time.Since(began).Seconds())
	commands.Wait()

	if !strings.Contains(readFirst(), "run `perch fleet resume`") {
		t.Error("the last steps do not end the pause")
	}
	if status := r.runPerch(ctx, first, "fleet", "status", "--kubeconfig", r.Kubeconfig); !strings.Contains(status, "etcd was restored") {
		t.Errorf("the fleet is not paused:\n%s", status)
	}
	if err := r.Do(ctx, http.MethodDelete, "/api/v1/nodes/w-2", nil, nil); err != nil {
		t.Fatal(err)
	}
	r.runPerch(ctx, first, "fleet", "resume", "--kubeconfig", r.Kubeconfig)
	r.releaseAll(ctx)
}
