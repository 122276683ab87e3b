//go:build e2efleet

package multinode

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/framework/clients"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

var latencyDir = flag.String("latencies", "", "directory for the CSV files from which test/perf/chart draws")

// observeClients runs the clients during an operation, and for a few seconds before and after it.
func (w *world) observeClients(ctx context.Context, operation func()) clients.Result {
	w.t.Helper()
	const margin = 5 * time.Second
	recorder, err := clients.Start(ctx, w.Kubeconfig)
	if err != nil {
		w.t.Fatal(err)
	}
	defer recorder.Stop()
	if *latencyDir != "" {
		defer w.recordRestarts(ctx)()
	}
	w.Say("the clients have started")
	time.Sleep(margin)
	started := time.Now()
	operation()
	elapsed := time.Since(started)
	time.Sleep(margin)
	result := recorder.Stop()
	w.Say("%s took %.0f s: %s", w.t.Name(), elapsed.Seconds(), result)
	if *latencyDir != "" {
		w.saveLatencies(result)
	}
	return result
}

func (w *world) saveLatencies(result clients.Result) {
	w.t.Helper()
	var csv strings.Builder
	for _, request := range result.Requests {
		fmt.Fprintf(&csv, "%.3f,%.4f,%t,%s\n", request.Sent.Seconds(), request.Latency.Seconds(), request.Err != nil, request.Client)
	}
	w.saveChartData(".csv", csv.String())
}

// recordRestarts records when the API server of each node is not ready. The returned function saves the result.
func (w *world) recordRestarts(ctx context.Context) (save func()) {
	ctx, cancel := context.WithCancel(ctx)
	started := time.Now()
	rows := make([]string, len(w.Nodes))
	var group sync.WaitGroup
	for i, m := range w.Nodes {
		group.Go(func() { rows[i] = watchRestarts(ctx, m, started) })
	}
	return func() {
		cancel()
		group.Wait()
		w.saveChartData(".restarts.csv", strings.Join(rows, ""))
	}
}

// watchRestarts returns a CSV row with the start, the end and the node of each period in which an API server was not ready.
func watchRestarts(ctx context.Context, m *cluster.Member, started time.Time) string {
	var csv strings.Builder
	var downSince time.Duration
	for wait.Sleep(ctx, 500*time.Millisecond) {
		isReady := m.APIServerReady(ctx) == nil
		switch {
		case !isReady && downSince == 0:
			downSince = time.Since(started)
		case isReady && downSince != 0:
			fmt.Fprintf(&csv, "%.1f,%.1f,%s\n", downSince.Seconds(), time.Since(started).Seconds(), m.Name)
			downSince = 0
		}
	}
	return csv.String()
}

func (w *world) saveChartData(suffix, content string) {
	w.t.Helper()
	file := filepath.Join(*latencyDir, strings.ReplaceAll(w.t.Name(), "/", "-")+suffix)
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		w.t.Error(err)
	}
}
