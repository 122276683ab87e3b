package certificates

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
)

// runningPod is a Pod with a serving certificate and a kubeconfig, which is observed like an agent does.
type runningPod struct {
	node
	manifests   render.Manifests
	stateDir    string
	clock       time.Time
	startedAt   time.Time
	containerID string
	// served holds the chain that an API server presents for each server name, in PEM form.
	served map[string]string
}

func newRunningPod(t *testing.T) *runningPod {
	p := &runningPod{node: newNode(t), stateDir: t.TempDir(), clock: now}
	p.manifests = p.pod(`"--tls-cert-file=/pki/tls.crt", "--kubeconfig=/pki/client.conf"`, "/pki")
	p.replace("/pki/tls.crt", p.certificate(20*day, false))
	p.replace("/pki/client.conf", embedded(p.certificate(25*day, false)))
	p.restart()
	return p
}

func (p *runningPod) replace(file, content string) {
	p.clock = p.clock.Add(time.Minute)
	p.write(file, content)
	if err := os.Chtimes(filepath.Join(p.root, file), p.clock, p.clock); err != nil {
		p.Fatal(err)
	}
}

func (p *runningPod) restart() {
	p.clock = p.clock.Add(time.Minute)
	p.startedAt = p.clock
	p.containerID = p.clock.String()
}

// observe returns the outdated files and the obstacle. The usage goes through the disk, as if the agent had restarted.
func (p *runningPod) observe(after time.Duration) (files []string, obstacle string) {
	p.clock = p.clock.Add(after)
	usage, outdated := ReadUsage(p.stateDir).Observe(p.manifests, map[string]Start{"a.yaml": {ID: p.containerID, Time: p.startedAt}}, p.handshake, p.clock)
	if err := usage.Save(p.stateDir); err != nil {
		p.Fatal(err)
	}
	for _, pod := range outdated {
		obstacle = pod.Obstacle
		for _, file := range pod.Files {
			files = append(files, strings.TrimPrefix(file, p.root))
		}
	}
	return files, obstacle
}

func (p *runningPod) wantOutdated(want ...string) {
	p.Helper()
	if files, obstacle := p.observe(time.Minute); !slices.Equal(files, want) || obstacle != "" {
		p.Errorf("outdated files = %q with obstacle %q, want %q without one", files, obstacle, want)
	}
}

func (p *runningPod) report() []Certificate {
	return ReadUsage(p.stateDir).WithReloads(p.manifests, p.handshake).ReportLoaded(Find(p.manifests))
}

func TestUsage_ReportsTheOldCertificateUntilThePodRestarts(t *testing.T) {
	p := newRunningPod(t)
	p.wantOutdated()
	p.replace("/pki/tls.crt", p.certificate(365*day, false))
	p.replace("/pki/client.conf", embedded(p.certificate(366*day, false)))
	old := []string{"/pki/tls.crt of kube-system/a: 20 days", "/pki/client.conf of kube-system/a: 25 days"}
	p.wants(p.report(), old...) // The report does not wait for the next observation.
	p.wantOutdated("/pki/client.conf", "/pki/tls.crt")
	p.wants(p.report(), old...)
	if !p.report()[0].NeedsRestart {
		t.Error("the report does not say that a restart is needed")
	}

	p.restart()
	p.wantOutdated()
	p.wants(p.report(), "/pki/tls.crt of kube-system/a: 365 days", "/pki/client.conf of kube-system/a: 366 days")
}

func TestUsage_Observe(t *testing.T) {
	t.Run("a renewal before the first observation is found by its modification time", func(t *testing.T) {
		p := newRunningPod(t)
		p.replace("/pki/tls.crt", p.certificate(365*day, false))
		p.wantOutdated("/pki/tls.crt")
	})
	t.Run("a renewal between a restart and the next observation is found", func(t *testing.T) {
		p := newRunningPod(t)
		p.wantOutdated()
		p.restart()
		p.replace("/pki/tls.crt", p.certificate(365*day, false))
		p.wantOutdated("/pki/tls.crt")
		p.wants(p.report()[:1], "/pki/tls.crt of kube-system/a: 20 days")
	})
	t.Run("a file that is rewritten or restored is not outdated", func(t *testing.T) {
		p := newRunningPod(t)
		original := p.certificate(20*day, false)
		p.replace("/pki/tls.crt", original)
		p.restart()
		p.wantOutdated()
		p.replace("/pki/tls.crt", p.certificate(365*day, false))
		p.wantOutdated("/pki/tls.crt")
		p.replace("/pki/tls.crt", original)
		p.wantOutdated()
	})
	t.Run("a modification time in the future causes only one restart", func(t *testing.T) {
		p := newRunningPod(t)
		p.clock = p.clock.Add(day)
		p.replace("/pki/tls.crt", p.certificate(365*day, false))
		p.clock = p.clock.Add(-day)
		p.wantOutdated("/pki/tls.crt")
		p.restart()
		p.wantOutdated()
	})
}

func TestUsage_FindsObstaclesToARestart(t *testing.T) {
	for want, test := range map[string]struct {
		damage func(*runningPod)
		after  time.Duration
	}{
		"only just changed": {func(*runningPod) {}, time.Second},
		"is unusable":       {func(p *runningPod) { p.replace("/pki/tls.crt", "") }, time.Minute},
		"has expired":       {func(p *runningPod) { p.replace("/pki/tls.crt", p.between(now.Add(-2*day), now.Add(-day), false)) }, time.Minute},
		"is missing":        {func(p *runningPod) { _ = os.Remove(filepath.Join(p.root, "pki", "tls.crt")) }, time.Minute},
	} {
		t.Run(want, func(t *testing.T) {
			p := newRunningPod(t)
			p.wantOutdated()
			p.replace("/pki/client.conf", embedded(p.certificate(365*day, false)))
			test.damage(p)
			if _, obstacle := p.observe(test.after); !strings.Contains(obstacle, want) {
				t.Errorf("obstacle = %q, want %q", obstacle, want)
			}
		})
	}
}

// With CRI-O 1.36.3, the creation time 1798624364638672547 became 1798624364639782278.
func TestUsage_RemembersTheOldCertificateAcrossARuntimeRestart(t *testing.T) {
	for name, storedID := range map[string]string{"the entry has the ID": "a", "an older release has stored no ID": ""} {
		t.Run(name, func(t *testing.T) {
			p := newRunningPod(t)
			p.containerID = storedID
			p.wantOutdated()
			p.replace("/pki/tls.crt", p.certificate(365*day, false))
			p.wantOutdated("/pki/tls.crt")

			p.containerID = "a"
			p.startedAt = p.startedAt.Add(1109731 * time.Nanosecond)
			p.wantOutdated("/pki/tls.crt")

			p.containerID = "b"
			p.wantOutdated()
		})
	}
}
