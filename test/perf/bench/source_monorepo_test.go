//go:build bench

package bench

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/gitrig"
)

const (
	monorepoClusters = 20
	unrelatedFiles   = 50_000
	unrelatedCommits = 2_000
	// steadyCommits is enough for the agent to compact its cache at least once.
	steadyCommits = 100
)

// BenchmarkMonorepo measures a node that follows one of 20 clusters in a repository with 50,000 other files. The cluster
// last changed in the first commit, so the first fetch searches the whole history.
func BenchmarkMonorepo(b *testing.B) {
	o := &origin{History: gitrig.NewHistory(b, unrelatedFiles, readClusters(b))}
	lastChange := o.Head()
	o.Commit(unrelatedCommits)
	o.Pack()
	o.overHTTP(b)
	startAgent := func(b *testing.B) *agent {
		i := install(b, o.url, "cp-1")
		write(b, i.config, strings.Replace(text(i.config), "ref: main", "ref: main, path: control-planes/c7", 1))
		return i.launch("Confirmed")
	}
	fetchInto := func(b *testing.B, dir string) turn {
		return o.watched(b, "git", "-C", dir, "fetch", "-q", o.url, "+refs/heads/main:refs/remotes/origin/main")
	}
	b.Run("first", func(b *testing.B) {
		c := compare(b, func() {},
			side{ours, func() turn {
				var a *agent
				t := o.over(1, func() time.Duration {
					a = startAgent(b)
					return processorTime(b, a.pid)
				})
				defer a.end()
				say(b, "size of the cache: %.1f MiB", measureDir(b, filepath.Join(a.state, "git"))/(1<<20))
				return t.peak(footprintOf(b, a.pid).peak, 0)
			}},
			side{line, func() turn { return fetchInto(b, bare(b)) }},
		)
		sayFetch(c)
	})
	b.Run("unrelated", func(b *testing.B) {
		a, clone := startAgent(b), bare(b)
		fetchInto(b, clone)
		var agentMS, gitMS float64
		for range steadyCommits {
			o.Commit(1)
			agentMS += milliseconds(spent(b, a.pid, func() { a.ask(); a.await("Unchanged") }))
			gitMS += fetchInto(b, clone)[cpuMS]
			a.isAt(lastChange)
		}
		b.ReportMetric(0, "ns/op")
		say(b, "mean cpu-ms of %d commits: perch %.1f; git %.1f", steadyCommits, agentMS/steadyCommits, gitMS/steadyCommits)
		say(b, "size of the cache: %.1f MiB", measureDir(b, filepath.Join(a.state, "git"))/(1<<20))
		compared{b: b}.goal("processor time of an unrelated commit over that of git fetch", agentMS/gitMS, 2)
	})
}

// readClusters returns copies of the example's production cluster, and the component that they share.
func readClusters(b *testing.B) map[string]string {
	example := os.DirFS("../../../examples/monorepo")
	files := map[string]string{}
	err := fs.WalkDir(example, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(example, name)
		for i := range monorepoClusters {
			files[strings.Replace(name, "control-planes/production", fmt.Sprint("control-planes/c", i), 1)] = string(data)
		}
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
	return files
}

// measureDir returns the size of the files in a directory, in bytes.
func measureDir(b *testing.B, dir string) (size float64) {
	err := filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			size += float64(info.Size())
		}
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
	return size
}
