// Package testbed runs a real cluster that perch manages, and offers what an operator can do with it.
package testbed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/e2e/robustness/timeline"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

// These are the names of the static Pods, and of their programs.
const (
	Etcd              = "etcd"
	APIServer         = "kube-apiserver"
	ControllerManager = "kube-controller-manager"
	Scheduler         = "kube-scheduler"
	HAProxy           = "haproxy"
	Keepalived        = "keepalived"
)

const retryInterval = 3 * time.Second

// Testbed is a cluster in use, with a fleet repository and an operator's clone.
type Testbed struct {
	Cluster  *cluster.Installation
	Machines []*Machine
	Git      *GitServer
	Timeline *timeline.Timeline
	// IsFaulty is true from the start of a job until its fault has ended. Meanwhile, the operator ends no backoff.
	IsFaulty atomic.Bool
	// Retries counts the operator's interventions.
	Retries Retries

	repo     *gittest.Repo
	cloneEnv []string
	serial   atomic.Int32
	lastPush atomic.Int64
}

// Start runs a cluster for the time of a test, and returns once every machine has confirmed the newest commit.
func Start(ctx context.Context, t *testing.T, perch string, shape cluster.Shape, events *timeline.Timeline) *Testbed {
	t.Helper()
	b := &Testbed{Cluster: cluster.StartInUse(ctx, t, perch, shape), Timeline: events, repo: gittest.New(t)}
	b.Git = startGitServer(t, b.Cluster.Switch.IP, b.repo)
	b.Machines = newMachines(b.Cluster, events)
	if err := b.adopt(ctx, perch, t.TempDir()); err != nil {
		t.Fatalf("adopt the cluster: %v\n%s", err, b.Cluster.ReadLogs(ctx, "perch"))
	}
	return b
}

// FindMachines returns the machines that run a static Pod.
func (b *Testbed) FindMachines(pod string) []*Machine {
	return slices.DeleteFunc(slices.Clone(b.Machines), func(m *Machine) bool { return !m.Runs(pod) })
}

// NextSerial returns a new number, with which a job makes its commit differ from all earlier ones.
func (b *Testbed) NextSerial() int { return int(b.serial.Add(1)) }

// RunInClone runs commands in the operator's clone, and returns their standard output. Each commit there is also a push.
func (b *Testbed) RunInClone(ctx context.Context, commands string) (string, error) {
	command := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", commands)
	command.Dir = b.repo.Dir
	command.Env = slices.Concat(os.Environ(), gittest.Env, b.cloneEnv)
	var stderr strings.Builder
	command.Stderr = &stderr
	command.WaitDelay = time.Second
	output, err := command.Output()
	if err != nil {
		err = fmt.Errorf("run %q in the clone: %w: %s", commands, err, stderr.String())
	}
	return string(output), err
}

// Push runs commands that edit the clone, and returns the commit with their result.
func (b *Testbed) Push(ctx context.Context, subject, commands string) (string, error) {
	return b.Commit(ctx, fmt.Sprintf("%s\ngit add -A; git commit -qm %q", commands, subject))
}

// Commit runs commands that create a commit in the clone, and returns that commit.
func (b *Testbed) Commit(ctx context.Context, commands string) (string, error) {
	b.lastPush.Store(time.Now().UnixNano())
	if _, err := b.RunInClone(ctx, commands); err != nil {
		return "", err
	}
	line, err := b.RunInClone(ctx, "git log -1 --format='%H %s'")
	commit, subject, _ := strings.Cut(line, " ")
	b.Timeline.Add(timeline.Job, "pushed %.12s: %s", commit, subject)
	b.requestSyncs(ctx)
	return commit, err
}

// LastPush returns the time of the newest commit.
func (b *Testbed) LastPush() time.Time { return time.Unix(0, b.lastPush.Load()) }

// Path returns the path of a file in the clone.
func (b *Testbed) Path(name string) string { return filepath.Join(b.repo.Dir, name) }

// FinalError is an error that Await does not retry.
type FinalError struct{ error }

// Fail returns a FinalError.
func Fail(format string, args ...any) error { return FinalError{fmt.Errorf(format, args...)} }

// Await calls a function until it succeeds or returns a FinalError. If ctx ends first, it returns the last error from before that.
func Await(ctx context.Context, try func() error) error {
	var last error
	for {
		err := try()
		if err == nil || errors.As(err, new(FinalError)) {
			return err
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if !wait.Sleep(ctx, retryInterval) {
			return fmt.Errorf("%w: %w", context.Cause(ctx), last)
		}
	}
}
