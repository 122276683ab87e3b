//go:build e2e

package singlenode

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/fleet"
	"github.com/perch-gitops/perch/test/framework/node"
)

const (
	shortSoak      = "soak: 3s"
	workerPodRange = "10.244.9.0/24"
)

// commitBench is a stage with kubeadm's probes, whose control-plane endpoint is haproxy.
type commitBench struct {
	*stage
	endpoint string
	// needsRevert is true if the last commit must not stay.
	needsRevert bool
}

func newCommitBench(t *testing.T, name string) (*rig, *commitBench) {
	t.Helper()
	return newCommitBenchWith(t, node.Options{Name: name})
}

func newCommitBenchWith(t *testing.T, options node.Options) (*rig, *commitBench) {
	t.Helper()
	name := options.Name
	r := newRig(t, options, shortSoak)
	r.fit = fleet.FitWithOwnProbes
	t.Cleanup(func() {
		if err := os.RemoveAll(visibleDir(r)); err != nil {
			t.Error(err)
		}
	})
	settings := strings.NewReplacer(
		node.KubernetesVersion, node.FormerKubernetes,
		"- kube-apiserver\n", "- kube-apiserver\n    - --shutdown-watch-termination-grace-period=2s\n",
		"- kube-controller-manager\n", "- kube-controller-manager\n    - --allocate-node-cidrs=true\n    - --cluster-cidr=10.244.0.0/16\n",
	)
	b := &commitBench{stage: setUpStage(t, r, func(manifest []byte) []byte { return []byte(settings.Replace(string(manifest))) })}
	b.apiServer.Close() // The writer replaces this probe.
	r.until(5*time.Minute, "the Node has a Pod range", func() bool {
		var own corev1.Node
		return r.n.APIGet(r.Context(), "/api/v1/nodes/"+name, &own) == nil && own.Spec.PodCIDR != ""
	})
	for path, object := range map[string]any{
		"/api/v1/nodes": corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "worker"}, Spec: corev1.NodeSpec{PodCIDR: workerPodRange}},
		configMapsPath:  corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: writtenObject}},
	} {
		if err := r.n.APICreate(r.Context(), path, object); err != nil {
			t.Fatal(err)
		}
	}

	b.endpoint = r.addHaproxy()
	r.edit("haproxy/pod.yaml", "    env:\n", "    resources: {requests: {cpu: 100m}}\n    env:\n")
	r.edit("perch.yaml", "overlays:\n", "nodes: [{name: "+name+"}]\noverlays:\n")
	b.applyUnmeasured(r, "Adopt the node and add a load balancer")
	testutil.Run(r, "sed", "-i", "s|server: .*|server: https://"+b.endpoint+"|", filepath.Join(r.n.KubeconfigDir, "admin.conf")).Want(0)
	return r, b
}

// playMistakes pushes each mistake in a subtest, with the agent's default soak, and prints the results.
func (b *commitBench) playMistakes(r *rig, commits []benchCommit) (results []commitResult) {
	defer func() { printResults("Mistake", results) }()
	for _, commit := range commits {
		r.sub(commit.name, func(r *rig) {
			b.prepare(r, commit)
			r.reconfigure("health: {"+shortSoak+"}", "health: {}")
			defer r.reconfigure("health: {}", "health: {"+shortSoak+"}")
			results = append(results, b.measure(r, commit))
			b.needsRevert = true
		})
	}
	return results
}

// playGoodCommits pushes each commit in a subtest, keeps it if it is confirmed, and prints the results.
func (b *commitBench) playGoodCommits(r *rig, commits []benchCommit) (results []commitResult) {
	defer func() { printResults("Good change", results) }()
	for _, commit := range commits {
		r.sub(commit.name, func(r *rig) {
			b.prepare(r, commit)
			result := b.measure(r, commit)
			results = append(results, result)
			b.needsRevert = result.verdict != nodeConfirms
			if !b.needsRevert {
				b.goodCommit = r.git.Head()
			}
		})
	}
	return results
}

// prepare keeps the previous row from affecting the next one. A controller manager or scheduler exits with its API server,
// and the kubelet doubles its backoff each time, so a Pod that has done so repeatedly is replaced.
func (b *commitBench) prepare(r *rig, next benchCommit) {
	b.reset(r)
	needsCommit := b.needsRevert
	if next.setUp != nil {
		next.setUp(r)
		needsCommit = true
	}
	hasBackoff := func(c corev1.ContainerStatus) bool { return c.RestartCount >= 2 }
	for _, name := range []string{managerPod, schedulerPod} {
		if slices.ContainsFunc(r.pods()[name].Status.ContainerStatuses, hasBackoff) {
			r.editPod(name, func(_ *corev1.Pod, c *corev1.Container) { c.Env = []corev1.EnvVar{{Name: "ROW", Value: r.Name()}} })
			needsCommit = true
		}
	}
	if needsCommit {
		b.applyUnmeasured(r, "Return to working Pods")
	}
	r.allReady()
}

// applyUnmeasured pushes the working tree, and runs the agent until it has confirmed that.
func (b *commitBench) applyUnmeasured(r *rig, subject string) {
	b.goodCommit = r.pushed(subject)
	r.start()
	r.until(15*time.Minute, "the commit is confirmed", func() bool { return r.confirmed(b.goodCommit) })
	r.stop()
}

// measure validates a commit, and then lets the node judge it, whatever the validation has found.
func (b *commitBench) measure(r *rig, commit benchCommit) commitResult {
	r.startAgent()
	writer := startWriter(r, b.endpoint)
	servers := listServingContainers(r)
	oldWarnings := r.status().LastSync.Warnings
	result := commitResult{benchCommit: commit}

	commit.edit(r)
	r.pushed(commit.name)
	result.validation, result.warnings = b.validate(r)
	began := time.Now()
	unchangedAt := followSync(r, began, &result)
	for result.isAwaitingRehearsal() && time.Since(began) < 30*time.Minute { // A busy node repeats its rehearsal.
		time.Sleep(time.Second)
		unchangedAt = followSync(r, began, &result)
	}

	gaps := writer.takeGaps(r)
	hasStoppedServer := !slices.Equal(listServingContainers(r), servers)
	for _, gap := range gaps {
		// On a busy machine, a write can time out although every program keeps running.
		isOutage := gap.hasError || (hasStoppedServer && gap.to.After(unchangedAt))
		r.tl.Add("test   no write for %.1f s, until %.1f s ago; outage: %t", gap.to.Sub(gap.from).Seconds(), time.Since(gap.to).Seconds(), isOutage)
		if isOutage {
			result.downtime += gap.to.Sub(gap.from)
		}
	}
	for _, warning := range r.status().LastSync.Warnings {
		if !slices.Contains(oldWarnings, warning) {
			result.warnings = append(result.warnings, warning.Message)
		}
	}
	r.tl.Add("RESULT %s %q; repeated its rehearsal: %t", result, result.warnings, result.hasRepeatedRehearsal)
	return result
}

// validate checks the last commit as a pull request would.
func (b *commitBench) validate(r *rig) (_ verdict, warnings []string) {
	run := testutil.In(r, "").Query(binary, "validate", r.git.Dir, "--since", b.goodCommit, "-o", "json")
	var report struct {
		Valid                      bool
		Errors, Refusals, Warnings []struct{ Message string }
	}
	if err := json.Unmarshal([]byte(run.Output), &report); err != nil {
		r.Fatalf("perch validate exited with %d: %v\n%s", run.Code, err, run.Stderr)
	}
	r.tl.Add("test   perch validate: %+v", report)
	for _, warning := range report.Warnings {
		warnings = append(warnings, warning.Message)
	}
	switch {
	case run.Code != 0:
		return validateRefuses, warnings
	case len(warnings) > 0:
		return validateWarns, warnings
	}
	return validatePasses, nil
}

// followSync requests a sync, and records its verdict, its decision and the load. It returns the last time at which the node
// had not begun the change.
func followSync(r *rig, began time.Time, result *commitResult) (unchangedAt time.Time) {
	var output bytes.Buffer
	command := exec.CommandContext(r.Context(), binary, "sync", "--wait", "-o", "json", "--config", r.config)
	command.Stdout = &output
	done := make(chan error, 1)
	go func() { done <- command.Run() }()

	unchangedAt = time.Now()
	var hasBegun, isRollingBack bool
	r.untilEvery(500*time.Millisecond, 30*time.Minute, "the sync has ended", func() bool {
		result.load = max(result.load, readLoad(r))
		if !isRollingBack {
			result.decision = time.Since(began)
		}
		if change := r.status().InFlight; change != nil {
			hasBegun = true
			isRollingBack = change.Back != nil
		} else if !hasBegun {
			unchangedAt = time.Now()
		}
		return len(done) > 0
	})

	var sync struct {
		Outcome, Error string
		Newest         struct{ Unusable string }
	}
	if err := json.Unmarshal(output.Bytes(), &sync); err != nil {
		r.Fatalf("perch sync --wait: %v; parse its output: %v", <-done, err)
	}
	r.tl.Add("test   perch sync: %s %s", sync.Outcome, sync.Error)
	result.message = sync.Error
	result.hasRepeatedRehearsal = result.hasRepeatedRehearsal || result.isAwaitingRehearsal()
	switch {
	case sync.Outcome == "Held":
		result.verdict = nodeWaits
	case sync.Outcome == "Confirmed":
		result.verdict = nodeConfirms
	case sync.Outcome == "RolledBack":
		result.verdict = nodeRollsBack
	case sync.Outcome == "Refused", sync.Newest.Unusable != "":
		result.verdict = nodeRefuses
		if rejected := r.status().Rejected; r.rejected(r.git.Head()) && rejected[len(rejected)-1].Rehearsed {
			result.verdict = rehearsalRefuses
		}
	default:
		r.Fatalf("perch sync --wait ended without a verdict:\n%s", &output)
	}
	return unchangedAt
}

// listServingContainers returns the running containers that a write passes through.
func listServingContainers(r *rig) []string {
	return slices.DeleteFunc(r.realContainers(), func(container string) bool {
		name, _, _ := strings.Cut(container, " ")
		return !slices.Contains([]string{"haproxy", apiServerPod, "etcd"}, name)
	})
}

func readLoad(r *rig) (load float64) {
	data, err := os.ReadFile("/proc/loadavg")
	if err == nil {
		_, err = fmt.Sscan(string(data), &load)
	}
	if err != nil {
		r.Fatal(err)
	}
	return load
}
