package rehearsal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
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
)

const (
	// DrillSnapshot is the name of the snapshot in Drill.Dir, and DrillData that of the data that a drill restores there.
	DrillSnapshot = "snapshot.db"
	DrillData     = "data"
	// drillTimeout is below checksLockTimeout, so that a change that waits for a drill is still rehearsed.
	drillTimeout = 5 * time.Minute
	// nodesDir is where the API server stores Nodes (pkg/kubeapiserver, SpecialDefaultResourcePrefixes).
	nodesDir = "minions/"
)

// Drill describes a restore drill.
type Drill struct {
	// Dir holds DrillSnapshot, and receives the restored data. The caller removes it.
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
	// Visit, if not nil, receives each object with its path below the API server's prefix.
	Visit func(path string, value []byte)
}

// RunDrill restores a snapshot in a temporary Pod, starts etcd on it and reads it. A temporary API server must then read a
// Node and one object for each encryption key in use. It gets only that sample: on the whole data, it would call the
// cluster's webhooks, and need as much memory as the real one.
func (r *Rehearser) RunDrill(ctx context.Context, d Drill) Result {
	result := Result{Pod: d.Member.String(), Verdict: Passed}
	var err error
	if result.Message, err = r.runDrill(ctx, d); err != nil {
		result.Verdict = cmp.Or(verdictOf(err), Inconclusive)
		result.Message = err.Error()
	}
	if verdict, ok := errors.AsType[*verdictError](err); ok {
		result.Output = verdict.output
	}
	return result
}

func (r *Rehearser) runDrill(ctx context.Context, d Drill) (string, error) {
	lock, err := r.waitForLock(ctx)
	if err != nil {
		return "", err
	}
	defer r.cleanUp(lock)
	ctx, cancel := context.WithTimeoutCause(ctx, drillTimeout, fmt.Errorf("no result after %s", drillTimeout))
	defer cancel()
	if err := r.Node.CheckReachable(ctx, d.Installed); err != nil && !d.IsInOutage {
		return "", err
	}
	server, hasServer := findComponent(slices.Concat(d.Installed, d.StandIns), controlplane.APIServer)
	prefix := "/"
	if hasServer {
		prefix = etcdPrefix(server.Component)
	}
	data, err := r.readRestoredData(ctx, lock, d, prefix)
	if err != nil {
		return "", cmp.Or(context.Cause(ctx), err)
	}
	summary := fmt.Sprintf("etcd restored and read %d objects", data.count)
	if !hasServer {
		if sample, isEncrypted := data.keys.FindUntested(keyring.Keyring{}, nil); isEncrypted {
			return "", newVerdictError(Inconclusive, "%s, but this node has no API server to test %s; run `perch etcd verify` on a node with one", summary, sample.DescribeKey())
		}
		return summary + "; this node has no API server to read them", nil
	}
	keys := keyring.Read(server.Settings, func(file string) ([]byte, error) {
		return r.Cluster.Volumes.ReadMountedFile(server.manifest, server.Container, file)
	})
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
func (r *Rehearser) readRestoredData(ctx context.Context, lock *manifestdir.RehearsalLock, d Drill, prefix string) (*restoredData, error) {
	t, err := r.newRestoreTrial(d)
	if err != nil {
		return nil, newVerdictError(Skipped, "%v", err)
	}
	stop, err := r.startDrillTrial(ctx, lock, t)
	if err != nil {
		return nil, err
	}
	defer stop()
	socket := etcd.Socket(filepath.Join(d.Dir, clientSocket))
	for pingErr := socket.Ping(ctx); pingErr != nil; pingErr = socket.Ping(ctx) {
		if errors.Is(pingErr, etcd.ErrAuthEnabled) {
			return nil, newVerdictError(Inconclusive, "etcd restored the snapshot, but its authentication is enabled, and denies the drill's reads")
		}
		if err := r.checkExits(ctx, t); err != nil {
			return nil, err
		}
		if !wait.Sleep(ctx, probeInterval) {
			return nil, context.Cause(ctx)
		}
	}
	data := &restoredData{}
	err = socket.VisitValues(ctx, prefix, func(key string, value []byte) {
		data.add(strings.TrimPrefix(key, prefix), value)
		if d.Visit != nil {
			d.Visit(strings.TrimPrefix(key, prefix), value)
		}
	})
	if err != nil {
		wait.Sleep(ctx, settleTimeout) // The runtime reports an exit only after the connection has closed.
		return nil, cmp.Or(r.checkExits(ctx, t), err)
	}
	return data, nil
}

// startDrillTrial starts a temporary Pod unless the node cannot afford it.
func (r *Rehearser) startDrillTrial(ctx context.Context, lock *manifestdir.RehearsalLock, t *trial) (stop func(), err error) {
	if err := r.checkMemory("the drill needs", sumMemoryLimits(t.pod)+evictionBytes); err != nil {
		return nil, newVerdictError(Skipped, "%v", err)
	}
	if err := r.startTrials(ctx, lock, []*trial{t}); err != nil {
		return nil, newVerdictError(Skipped, "%v", err)
	}
	return func() {
		_ = lock.RemoveAll() // The end of the drill tries again, and reports the error.
		r.killTrials(ctx, []*trial{t})
	}, nil
}

// checkExits returns the verdict on a restore that has failed, or on an etcd that has exited.
func (r *Rehearser) checkExits(ctx context.Context, t *trial) error {
	exits, _ := r.Node.ExitedContainers(ctx, t.manifest) // The caller asks again.
	for _, s := range t.steps {
		exit, hasExited := exits[s.container]
		if !hasExited || (s.container == restoreContainer && exit.Code == 0) {
			continue
		}
		result := t.describeExit(s, exit)
		return newVerdictError(result.Verdict, "%s", result.Message)
	}
	return nil
}

// describeExit is like judgeExit, but adds advice if the restore program could not be started.
func (t *trial) describeExit(s step, exit kubelet.Exit) Result {
	result := t.judgeExit(s, exit)
	if s.container == restoreContainer && exit.Code > maxProgramExitCode && exit.Log == "" && exit.Reason != "OOMKilled" {
		result.Message += "; if the image lacks it, " + etcd.RestoreToolFix
	}
	return result
}

// readSamples starts an API server on an empty etcd, copies the samples and a Node there, and reads them back.
func (r *Rehearser) readSamples(ctx context.Context, lock *manifestdir.RehearsalLock, d Drill, server component, samples []keyring.Sample, node keyring.Sample) error {
	dir := filepath.Join(d.Dir, "sample")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	t, err := r.newSampleTrial(d, server, dir)
	if err != nil {
		return newVerdictError(Skipped, "etcd read the data, but the API server cannot be rehearsed: %v", err)
	}
	stop, err := r.startDrillTrial(ctx, lock, t)
	if err != nil {
		return err
	}
	defer stop()
	// The server has seen nothing of the backup yet, so its failure says nothing about that.
	if started := r.awaitVerdictsWithin(ctx, []*trial{t}, controlPlaneDeadline-Timeout)[0]; started.Verdict != Passed {
		return &verdictError{verdict: Inconclusive, message: "etcd read the data, but the temporary API server did not start: " + started.Message, output: started.Output}
	}
	if err := t.access.checkStrangerIsDenied(ctx); err != nil {
		return newVerdictError(Inconclusive, "etcd read the data, but no object was given to the temporary API server: %v", err)
	}
	reader := t.access.admin
	reader.Accept = kubeapi.MetadataOnly // The plaintext stays in the temporary Pod.
	read := func(sample keyring.Sample, apiPath, subject string) error {
		if err := etcd.Socket(filepath.Join(dir, clientSocket)).Put(ctx, etcdPrefix(server.Component)+sample.Path, sample.Value); err != nil {
			return err
		}
		// The server's message is omitted, because it names the object.
		err := reader.Get(ctx, apiPath, nil)
		if status := kubeapi.StatusCode(err); status == http.StatusInternalServerError {
			return newVerdictError(Failed, "it has %s, and this node's API server cannot read them; check its encryption configuration and KMS plugins", subject)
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
