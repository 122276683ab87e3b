// Package drill restores etcd snapshots in temporary Pods: to test a backup, and to prepare the data of a real restore.
package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/keyring"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/temppod"
)

const (
	// SnapshotFile is the name of the snapshot in Request.Dir, and DataDir that of the data that a drill restores there.
	SnapshotFile = "snapshot.db"
	DataDir      = "data"
	// drillTimeout is how long a drill may make no progress. It is below LongLockTimeout, so that a change that waits for a
	// stalled drill is still rehearsed.
	drillTimeout = 5 * time.Minute
	pingInterval = 200 * time.Millisecond
	// exitDelay is how long the container runtime may take to report an exit.
	exitDelay = time.Second
	// nodesDir is where the API server stores Nodes (pkg/kubeapiserver, SpecialDefaultResourcePrefixes).
	nodesDir = "minions/"
)

var errNoServer = errors.New("this node has no API server to test")

// Runner runs drills and restores on one node.
type Runner struct {
	temppod.Runner
	// HasStarted reports whether a container of a temporary Pod is running or has exited.
	HasStarted func(context.Context, render.Manifest) bool
	// CheckCanStart returns an error if the kubelet has failed to create a container of a temporary Pod.
	CheckCanStart func(context.Context, render.Manifest) error
}

// Request describes a restore drill.
type Request struct {
	// Dir holds SnapshotFile, and receives the restored data. The caller removes it.
	Dir       string
	SizeBytes int64
	// Member is the manifest whose image restores the snapshot and serves the data.
	Member render.Manifest
	// Installed holds the content of the manifest directory, including the API server that must read the data.
	Installed render.Manifests
	// StandIns holds the inactive stand-ins. That of an API server reads the data if Installed has none.
	StandIns render.Manifests
	// Etcdutl is the host path of the program that restores the snapshot. If it is empty, the image must have one.
	Etcdutl string
	// BackupKeys holds the keys in the backup itself. The zero value means that they are unknown.
	BackupKeys keyring.Keyring
	// IsInOutage starts the Pods even if the kubelet would not terminate them, as is the case until it has reached an API
	// server. They never restart, and the drill kills their containers itself.
	IsInOutage bool
	// OnWait, if not nil, receives the reason if the temporary Pod is slow to start.
	OnWait func(reason string)
}

// Run restores a snapshot in a temporary Pod, starts etcd on it and reads it. A temporary API server must then read a
// Node and one object for each encryption key in use. It gets only that sample: on the whole data, it would call the
// cluster's webhooks, and need as much memory as the real one.
func (r *Runner) Run(ctx context.Context, d Request) temppod.Result {
	result := temppod.Result{Pod: d.Member.String(), Verdict: temppod.Passed}
	var err error
	if result.Message, err = r.run(ctx, d); err != nil {
		result.Verdict = cmp.Or(temppod.VerdictOf(err), temppod.Inconclusive)
		result.Message = err.Error()
		result.LacksOnlyServer = errors.Is(err, errNoServer) && controlplane.IsEtcdHost(d.Installed.ListPods())
	}
	if verdict, ok := errors.AsType[*temppod.VerdictError](err); ok {
		result.Output = verdict.Output
	}
	return result
}

func (r *Runner) run(ctx context.Context, d Request) (string, error) {
	lock, err := r.lock(ctx, d)
	if err != nil {
		return "", err
	}
	defer r.Release(lock)
	ctx, progress, stop := watchProgress(ctx, drillTimeout)
	defer stop()
	if err := r.Node.CheckReachable(ctx, d.Installed); err != nil && !d.IsInOutage {
		return "", err
	}
	server, hasServer := temppod.FindComponent(slices.Concat(d.Installed, d.StandIns), controlplane.APIServer)
	prefix := "/"
	if hasServer {
		prefix = temppod.EtcdPrefix(server.Component)
	}
	data, err := r.readRestoredData(ctx, lock, d, prefix, progress)
	if err != nil {
		return "", cmp.Or(context.Cause(ctx), err)
	}
	summary := fmt.Sprintf("etcd restored and read %d objects", data.count)
	if !hasServer {
		if keys := data.keys.DescribeKeys(); len(keys) > 0 {
			return "", fmt.Errorf("%s, but %w %s; run `perch etcd verify` on a node with one", summary, errNoServer, strings.Join(keys, " and "))
		}
		return summary + "; this node has no API server to read them", nil
	}
	keys := r.readKeys(server)
	if err := checkKeys(d, server, keys, data); err != nil {
		return "", err
	}
	samples := slices.DeleteFunc(data.keys.ReadableSamples(), func(sample keyring.Sample) bool { return needsSidecar(server, keys.FindKMSSocket(sample)) })
	if err := r.readSamples(ctx, lock, d, server, samples, data.node); err != nil {
		return "", cmp.Or(context.Cause(ctx), err)
	}
	if err := checkCoverage(d, server, keys, data, samples); err != nil {
		return "", err
	}
	summary += ", and an API server read a Node"
	if count := keyring.CountKeys(samples); count > 0 {
		summary += fmt.Sprintf(" and an object for each encryption key (%d)", count)
	}
	return summary, nil
}

// restoredData is what a drill has found in the restored etcd.
type restoredData struct {
	count int
	keys  keyring.Inventory
	// node is the first Node. Its path is empty if there is none.
	node keyring.Sample
}

func (d *restoredData) add(path string, value []byte) {
	d.count++
	d.keys.Add(path, value)
	if d.node.Path == "" && strings.HasPrefix(path, nodesDir) {
		d.node = keyring.Sample{Path: path, Value: value}
	}
}

// readRestoredData restores the snapshot, and reads every object below the prefix.
func (r *Runner) readRestoredData(ctx context.Context, lock *manifestdir.RehearsalLock, d Request, prefix string, progress *progressWatch) (*restoredData, error) {
	pod, err := r.newRestorePod(d)
	if err != nil {
		return nil, temppod.NewVerdictError(temppod.Skipped, "%v", err)
	}
	stop, err := r.startPod(ctx, lock, pod)
	if err != nil {
		return nil, err
	}
	defer stop()
	socket := etcd.Socket(filepath.Join(d.Dir, clientSocket))
	start := r.newStartWatcher(d, pod)
	for pingErr := socket.Ping(ctx); pingErr != nil; pingErr = socket.Ping(ctx) {
		if errors.Is(pingErr, etcd.ErrAuthEnabled) {
			return nil, temppod.NewVerdictError(temppod.Inconclusive, "etcd restored the snapshot, but its authentication is enabled, and denies the drill's reads")
		}
		if err := r.checkExits(ctx, pod); err != nil {
			return nil, err
		}
		if err := start.check(ctx); err != nil {
			return nil, err
		}
		progress.observeDatabase(filepath.Join(d.Dir, DataDir))
		if !wait.Sleep(ctx, pingInterval) {
			return nil, context.Cause(ctx)
		}
	}
	data := &restoredData{}
	err = socket.VisitValues(ctx, prefix, func(key string, value []byte) {
		progress.note()
		data.add(strings.TrimPrefix(key, prefix), value)
	})
	if err != nil {
		wait.Sleep(ctx, exitDelay) // The runtime reports an exit only after the connection has closed.
		return nil, cmp.Or(r.checkExits(ctx, pod), err)
	}
	return data, nil
}

// startPod starts a temporary Pod unless the node cannot afford it.
func (r *Runner) startPod(ctx context.Context, lock *manifestdir.RehearsalLock, pod *temppod.Pod) (stop func(), err error) {
	if err := r.CheckMemory("the drill needs", sumMemoryLimits(pod.Object)+temppod.EvictionBytes); err != nil {
		return nil, temppod.NewVerdictError(temppod.Skipped, "%v", err)
	}
	if err := r.Start(ctx, lock, []*temppod.Pod{pod}); err != nil {
		return nil, temppod.NewVerdictError(temppod.Skipped, "%v", err)
	}
	return func() {
		_ = lock.RemoveAll() // The end of the drill tries again, and reports the error.
		r.Kill(ctx, []*temppod.Pod{pod})
	}, nil
}

// checkExits returns the verdict on a restore that has failed, or on an etcd that has exited.
func (r *Runner) checkExits(ctx context.Context, pod *temppod.Pod) error {
	exits, _ := r.Node.ExitedContainers(ctx, pod.Manifest) // The caller asks again.
	for _, s := range pod.Steps {
		exit, hasExited := exits[s.Container]
		if !hasExited || (s.Container == restoreContainer && exit.Code == 0) {
			continue
		}
		result := describeExit(pod, s, exit)
		return temppod.NewVerdictError(result.Verdict, "%s", result.Message)
	}
	return nil
}

// describeExit is like JudgeExit, but adds advice if the restore program could not be started.
func describeExit(pod *temppod.Pod, s temppod.Step, exit kubelet.Exit) temppod.Result {
	result := pod.JudgeExit(s, exit)
	if s.Container == restoreContainer && exit.Code > temppod.MaxProgramExitCode && exit.Log == "" && exit.Reason != "OOMKilled" {
		result.Message += "; if the image lacks it, " + etcd.RestoreToolFix
	}
	return result
}

// readSamples starts an API server on an empty etcd, copies the samples and a Node there, and reads them back.
func (r *Runner) readSamples(ctx context.Context, lock *manifestdir.RehearsalLock, d Request, server temppod.Component, samples []keyring.Sample, node keyring.Sample) error {
	pod, err := r.newSamplePod(d, server)
	if err != nil {
		return temppod.NewVerdictError(temppod.Skipped, "etcd read the data, but the API server cannot be rehearsed: %v", err)
	}
	stop, err := r.startPod(ctx, lock, pod)
	if err != nil {
		return err
	}
	defer stop()
	if err := r.newStartWatcher(d, pod).await(ctx); err != nil {
		return fmt.Errorf("etcd read the data, but %w", err)
	}
	// The server has seen nothing of the backup yet, so its failure says nothing about that.
	if started := r.Await(ctx, []*temppod.Pod{pod}, temppod.ControlPlaneDeadline-temppod.Timeout)[0]; started.Verdict != temppod.Passed {
		return &temppod.VerdictError{Verdict: temppod.Inconclusive, Message: "etcd read the data, but the temporary API server did not start: " + started.Message, Output: started.Output}
	}
	if err := pod.Access.CheckAuthorization(ctx); err != nil {
		return temppod.NewVerdictError(temppod.Inconclusive, "etcd read the data, but no object was given to the temporary API server: %v", err)
	}
	read := func(sample keyring.Sample, apiPath, subject string) error {
		err := pod.Access.ReadSample(ctx, sample, apiPath)
		if status := kubeapi.StatusCode(err); status == http.StatusInternalServerError {
			return temppod.NewVerdictError(temppod.Failed, "it has %s, and this node's API server cannot read them; check its encryption configuration and KMS plugins", subject)
		} else if status != 0 {
			return fmt.Errorf("it has %s, and reading one of them returned status %d", subject, status)
		}
		return err
	}
	for _, sample := range samples {
		if err := read(sample, sample.APIPath(), sample.String()); err != nil {
			return err
		}
	}
	return read(node, kubeapi.NodePath(strings.TrimPrefix(node.Path, nodesDir)), "Nodes")
}
