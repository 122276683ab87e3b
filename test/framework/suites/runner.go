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
	Args    string // Args is appended to each command. The results of such a run are not recorded.
	Since   string // If set, Since omits the shards that have passed on that commit or on a later one in the history of HEAD.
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
	pending, err := r.pendingJobs(ctx, selection)
	if err != nil {
		return err
	}
	commit, err := r.git(ctx, "rev-parse", "HEAD")
	if err != nil {
		return err
	}
	isDirty, err := r.hasChangedSince(ctx, commit)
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
		r.report(o)
		if r.Args != "" || ctx.Err() != nil { // An interrupted shard has neither passed nor failed.
			continue
		}
		// Each shard compiles the tree as it finds it, so a change during the run taints all later results.
		hasChanged, err := r.hasChangedSince(ctx, commit)
		isDirty = isDirty || hasChanged || err != nil
		failures = append(failures, err, r.record(o, commit, isDirty))
	}
}

// List prints the selected shards with their commands.
func (r Runner) List(ctx context.Context, selection Selection) error {
	jobs, err := r.pendingJobs(ctx, selection)
	for _, j := range jobs {
		r.printf("%s\n    %s\n", j.id(), strings.ReplaceAll(j.command(r.Args), "\n", "\n    "))
	}
	return err
}

func (r Runner) pendingJobs(ctx context.Context, selection Selection) ([]job, error) {
	jobs, err := selection.jobs(r.Table)
	if err != nil || r.Since == "" {
		return jobs, err
	}
	results, err := r.readResultsSince(ctx)
	if err != nil {
		return nil, fmt.Errorf("resume: %w", err)
	}
	return slices.DeleteFunc(jobs, func(j job) bool {
		isDone := j.isDone(results)
		if isDone {
			r.printf("DONE  %s has passed since %s\n", j.id(), r.Since)
		}
		return isDone
	}), nil
}

// readResultsSince returns the results of the page and of this clone that count for a resumed run.
func (r Runner) readResultsSince(ctx context.Context) ([]result, error) {
	isDirty, err := r.hasChangedSince(ctx, "HEAD")
	if err != nil {
		return nil, err
	}
	if isDirty {
		return nil, errors.New("earlier results may not apply to the uncommitted changes")
	}
	commits, commitsErr := r.listCommits(ctx, r.Since)
	p, pageErr := readPage(r.pagePath())
	logged, logErr := r.readLoggedResults()
	results := slices.DeleteFunc(append(p.results, logged...), func(other result) bool { return !commits[other.commit] })
	return results, errors.Join(commitsErr, pageErr, logErr)
}

// canStart reports whether a job fits beside the running ones: nodes up to its limit, and one CPU-bound job.
func canStart(j job, running []job) bool {
	nodes := j.variant.nodes
	for _, other := range running {
		bothCPUBound := j.variant.nodes == 0 && other.variant.nodes == 0
		if bothCPUBound || j.variant.exclusive || other.variant.exclusive {
			return false
		}
		nodes += other.variant.nodes
	}
	return nodes <= j.nodeLimit()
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

// report prints an outcome.
func (r Runner) report(o outcome) {
	verdict := passed
	if o.err != nil {
		verdict = failed
	}
	note := ""
	if o.duration > targetDuration {
		note = "; consider splitting this shard"
	}
	r.printf("%s  %s (%s%s)\n", verdict, o.job.id(), o.duration.Round(time.Second), note)
	if r.Verbose {
		r.printLog(o.job, `cat "$1"`)
	} else if o.err != nil {
		r.printLog(o.job, `awk -f test/failed.awk "$1"; echo ...; tail -n 15 "$1"`)
	}
}

// record appends an outcome to the results file.
func (r Runner) record(o outcome, commit string, isDirty bool) error {
	if isDirty {
		commit += dirtySuffix
	}
	if isDirty && o.job.size != Quick {
		r.printf("DIRTY %s does not count, because the working tree has differed from the commit\n", o.job.id())
	}
	return appendResult(r.resultsPath(), result{
		shard:     o.job.Name,
		size:      o.job.size,
		hasPassed: o.err == nil,
		commit:    commit,
		duration:  o.duration,
		finished:  time.Now(),
	})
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

func (r Runner) resultsPath() string { return filepath.Join(r.Root, outputDir, resultsFile) }
