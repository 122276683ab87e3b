package suites

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	// outputDir holds the results file and the logs. It is relative to the repository root, and Git ignores it.
	outputDir = ".suites"

	// targetDuration is the limit for which shards are sized. Exceeding it is reported, but is not a failure.
	targetDuration = 20 * time.Minute

	// lowerPriority runs before a CPU-bound job, and matters only on kernels without autogroups. Others give the job's session
	// the weight of one kubelet (sched(7), "The autogroup feature"). With less, the product's timeouts expire in its tests.
	lowerPriority = "renice -n 10 -p $$ &>/dev/null || true\n"
)

// Runner runs shards and records their results.
type Runner struct {
	Table   []Shard
	Root    string // Root is the repository root.
	Commit  string // Commit ends in "-dirty" if the working tree has changes.
	Args    string // Args is appended to each command. The results of such a run are not recorded.
	Resume  bool   // Resume skips the shards that have already passed on the commit at the same size.
	Verbose bool   // Verbose prints the log of each shard when it finishes.
	Out     io.Writer
}

// outcome is the result of one job.
type outcome struct {
	job      job
	duration time.Duration
	err      error
}

// Run runs the selected shards, as many at once as the machine allows. It continues after a failure, and returns an
// error that names all shards that failed.
func (r Runner) Run(ctx context.Context, selection Selection) error {
	pending, err := r.pendingJobs(selection)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(r.Root, outputDir), 0o755); err != nil {
		return err
	}
	var running []job
	var failures []error
	outcomes := make(chan outcome)
	for {
		next := slices.IndexFunc(pending, func(j job) bool { return canStart(j, running) })
		if next >= 0 && ctx.Err() == nil {
			j := pending[next]
			pending = slices.Delete(pending, next, next+1)
			running = append(running, j)
			r.printf("START %s\n", j.id())
			go func() {
				start := time.Now()
				err := r.runJob(ctx, j)
				outcomes <- outcome{job: j, duration: time.Since(start), err: err}
			}()
			continue
		}
		if len(running) == 0 {
			return errors.Join(append(failures, ctx.Err())...)
		}
		o := <-outcomes
		running = slices.DeleteFunc(running, func(j job) bool { return j.id() == o.job.id() })
		if o.err != nil {
			failures = append(failures, fmt.Errorf("shard %s failed: %w; see %s", o.job.Name, o.err, r.logFile(o.job)))
		}
		failures = append(failures, r.report(o))
	}
}

// List prints the selected shards with their commands.
func (r Runner) List(selection Selection) error {
	jobs, err := r.pendingJobs(selection)
	for _, j := range jobs {
		r.printf("%s\n    %s\n", j.id(), strings.ReplaceAll(j.command(r.Args), "\n", "\n    "))
	}
	return err
}

func (r Runner) pendingJobs(selection Selection) ([]job, error) {
	jobs, err := selection.jobs(r.Table)
	if err != nil || !r.Resume {
		return jobs, err
	}
	if strings.HasSuffix(r.Commit, "-dirty") {
		return nil, errors.New("cannot resume with uncommitted changes: earlier results may not apply to them")
	}
	hasPassed, err := readPassed(r.resultsFile(), r.Commit)
	if err != nil {
		return nil, fmt.Errorf("read results: %w", err)
	}
	return slices.DeleteFunc(jobs, func(j job) bool {
		if hasPassed[j.id()] {
			r.printf("DONE  %s has already passed on this commit\n", j.id())
		}
		return hasPassed[j.id()]
	}), nil
}

// canStart reports whether a job fits beside the running ones: up to maxNodes nodes, and one CPU-bound job.
func canStart(j job, running []job) bool {
	nodes := j.variant.nodes
	for _, other := range running {
		bothCPUBound := j.variant.nodes == 0 && other.variant.nodes == 0
		if bothCPUBound || j.variant.exclusive || other.variant.exclusive {
			return false
		}
		nodes += other.variant.nodes
	}
	return nodes <= maxNodes
}

func (r Runner) runJob(ctx context.Context, j job) error {
	log, err := os.Create(r.logFile(j))
	if err != nil {
		return err
	}
	script := "set -x\n" + j.command(r.Args)
	if j.variant.nodes == 0 && !j.variant.exclusive {
		script = lowerPriority + script
	}
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir = r.Root
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	if err := errors.Join(cmd.Run(), log.Close()); err != nil {
		return err
	}
	output, err := os.ReadFile(log.Name())
	if err != nil {
		return err
	}
	return j.checkOutput(output)
}

// report prints and records an outcome.
func (r Runner) report(o outcome) error {
	result := passed
	if o.err != nil {
		result = failed
	}
	note := ""
	if o.duration > targetDuration {
		note = "; consider splitting this shard"
	}
	r.printf("%s  %s (%s%s)\n", result, o.job.id(), o.duration.Round(time.Second), note)
	if r.Verbose {
		r.printLog(o.job, `cat "$1"`)
	} else if o.err != nil {
		r.printLog(o.job, `awk -f test/failed.awk "$1"; echo ...; tail -n 15 "$1"`)
	}
	if r.Args != "" {
		return nil
	}
	return appendResult(r.resultsFile(), r.Commit, o.job, result, o.duration)
}

// printLog prints the output of a shell script that receives the job's log file as its argument.
func (r Runner) printLog(j job, script string) {
	cmd := exec.Command("sh", "-c", script, "sh", r.logFile(j))
	cmd.Dir = r.Root
	output, err := cmd.CombinedOutput()
	r.printf("%s", output)
	if err != nil {
		r.printf("read %s: %v\n", r.logFile(j), err)
	}
}

func (r Runner) printf(format string, args ...any) { fmt.Fprintf(r.Out, format, args...) }

func (r Runner) logFile(j job) string { return filepath.Join(r.Root, outputDir, j.id()+".log") }

func (r Runner) resultsFile() string { return filepath.Join(r.Root, outputDir, "results.tsv") }
