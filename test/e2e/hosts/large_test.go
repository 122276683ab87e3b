//go:build e2efleet

package hosts

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

const (
	maxCPURatio = 20
	maxHeapMiB  = 200
	objectBytes = 700
)

// heapPattern finds the size of the heap at the end of a collection in the output of GODEBUG=gctrace=1.
var heapPattern = regexp.MustCompile(`\d+->(\d+)->\d+ MB`)

// TestLargeEtcd_Benchmark compares the CPU time of the jobs that read all of etcd, at two sizes.
func TestLargeEtcd_Benchmark(t *testing.T) {
	sizes := []int{100_000, 1_000_000}
	installation := cluster.StartStacked(t.Context(), t, agenttest.Perch(), 1)
	r := importCluster(t, installation, installation.ControlPlanes)
	h := r.ControlPlanes[0]
	r.setUp(h, "backup: {retention: {count: 2}}\n") // Without a schedule, no other backup interferes.
	r.on(h, "sed -i 's/=/=env GODEBUG=gctrace=1 /' /etc/systemd/system/perch.service; systemctl restart perch")
	providers := []string{"{identity: {}}"}
	for _, size := range sizes {
		providers = append(providers, fmt.Sprintf("{secretbox: {keys: [{name: key-%d, secret: %s}]}}", size, base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%32d", size))))
	}
	// No API server reads this resource.
	pushProviders := func() { r.pushEncryption("widgets.example.com", providers); r.awaitFleet() }
	pushProviders()
	const traced = "GODEBUG=gctrace=1 2>> /var/log/perch.log "
	jobs := []struct {
		name    string
		run     func()
		seconds []float64
	}{
		{name: "backup", run: func() { r.on(h, traced+"perch etcd backup") }},
		{name: "drill", run: func() { r.on(h, traced+"perch etcd verify", "Passed") }},
		{name: "survey", run: func() { providers = providers[:len(providers)-1]; pushProviders() }},
	}
	stored := 0
	for _, size := range sizes {
		r.check(fillEtcd(t.Context(), h, stored, size))
		stored = size
		for i := range jobs {
			jobs[i].seconds = append(jobs[i].seconds, r.measureCPU(h, jobs[i].run))
		}
	}
	for _, job := range jobs {
		ratio := job.seconds[1] / job.seconds[0]
		r.Say("%s: %.1f s of CPU for %d objects, ratio %.1f", job.name, job.seconds, sizes, ratio)
		if ratio > maxCPURatio {
			t.Errorf("the %s grows faster than the data", job.name)
		}
	}
	heap := 0
	for _, match := range heapPattern.FindAllStringSubmatch(r.on(h, "cat /var/log/perch.log"), -1) {
		size, _ := strconv.Atoi(match[1])
		heap = max(heap, size)
	}
	if r.Say("largest heap: %d MiB", heap); heap == 0 || heap >= maxHeapMiB {
		t.Errorf("want a heap below %d MiB", maxHeapMiB)
	}
}

// measureCPU returns the seconds that perch, etcd and etcdutl use on a host during a job, including those in temporary Pods.
func (r *rig) measureCPU(h *node.Host, job func()) (seconds float64) {
	namespace, err := h.Namespace()
	r.check(err)
	sample := func(used map[int]float64) {
		processes, _ := procfs.AllProcs()
		for _, process := range processes {
			if link, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", process.PID)); link != namespace {
				continue
			}
			if stat, err := process.Stat(); err == nil && slices.Contains([]string{"perch", "etcd", "etcdutl"}, stat.Comm) {
				used[process.PID] = stat.CPUTime()
			}
		}
	}
	before, after := map[int]float64{}, map[int]float64{}
	sample(before)
	stop := wait.Go(r.t.Context(), func(ctx context.Context) {
		for wait.Sleep(ctx, 50*time.Millisecond) {
			sample(after)
		}
	})
	job()
	stop()
	for pid, used := range after {
		seconds += used - before[pid]
	}
	return seconds
}

// fillEtcd stores numbered objects. Half of them are in one namespace, and the others in 500.
func fillEtcd(ctx context.Context, h *node.Host, from, to int) error {
	pki := h.Path("/etc/kubernetes/pki/")
	pair, err := tls.LoadX509KeyPair(pki+"/apiserver-etcd-client.crt", pki+"/apiserver-etcd-client.key")
	if err != nil {
		return err
	}
	transport := credentials.NewTLS(&tls.Config{Certificates: []tls.Certificate{pair}, InsecureSkipVerify: true}) //nolint:gosec // The test has started the server.
	conn, err := grpc.NewClient(h.IP+":2379", grpc.WithTransportCredentials(transport), grpc.WithNoProxy())
	if err != nil {
		return err
	}
	const objectsPerRequest = 125
	for first := from; first < to && err == nil; first += objectsPerRequest {
		request := &etcdserverpb.TxnRequest{}
		for i := first; i < first+objectsPerRequest; i++ {
			name := strings.ToLower(rand.Text())
			put := &etcdserverpb.PutRequest{
				Key:   fmt.Appendf(nil, "/registry/example.com/widgets/team-%d/widget-%.16s", max(0, i%1000-499), name),
				Value: bytes.Repeat([]byte(name), objectBytes/len(name)),
			}
			request.Success = append(request.Success, &etcdserverpb.RequestOp{Request: &etcdserverpb.RequestOp_RequestPut{RequestPut: put}})
		}
		_, err = etcdserverpb.NewKVClient(conn).Txn(ctx, request)
	}
	return errors.Join(err, conn.Close())
}
