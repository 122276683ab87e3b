package jobs

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
	"github.com/perch-gitops/perch/test/framework/node"
)

func init() {
	register(Job{Name: "patch-upgrade", Pod: testbed.APIServer, Steps: []Step{Rehearsal, Write, NextWrite}, Run: upgradePatchRelease})
}

// upgradePatchRelease upgrades to a new tag of the same programs.
func upgradePatchRelease(ctx context.Context, env Env) error {
	minor := node.KubernetesVersion[:strings.LastIndex(node.KubernetesVersion, ".")]
	version := fmt.Sprintf("%s.%d", minor, 100+env.NextSerial())
	machines := env.FindMachines(testbed.APIServer)
	pods := []string{testbed.APIServer, testbed.ControllerManager, testbed.Scheduler}
	for _, m := range machines {
		const tag = "for pod in %s; do ctr -n k8s.io images tag registry.k8s.io/$pod:{%s,%s}; done"
		if _, err := m.Run(ctx, fmt.Sprintf(tag, strings.Join(pods, " "), node.KubernetesVersion, version)); err != nil {
			return err
		}
	}
	step, err := commitNextStep(ctx, env, "perch upgrade . --to "+version)
	if err != nil {
		return err
	}
	if err := env.AwaitRollout(ctx, step.commit); err != nil {
		return err
	}
	return awaitAll(ctx, machines, func(m *testbed.Machine) error {
		running, err := m.ListContainers(ctx)
		for _, pod := range pods {
			if image := running[pod].Image; err == nil && !strings.HasSuffix(image, ":"+version) {
				return fmt.Errorf("%s on %s runs the image %q, want the tag %s", pod, m.Name, image, version)
			}
		}
		return err
	})
}

// step is the result of a command that edits the clone.
type step struct {
	// Commit and Rewrite are the commands that it has printed.
	Commit, Rewrite string
	Keys            []string

	commit string
}

// commitNextStep runs a command that edits the clone, and the command that it prints to commit the edit.
func commitNextStep(ctx context.Context, env Env, command string) (s step, err error) {
	output, err := env.RunInClone(ctx, command+" -o json")
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal([]byte(output), &s); err != nil {
		return s, fmt.Errorf("decode the output of %q: %w", command, err)
	}
	s.commit, err = env.Commit(ctx, s.Commit)
	return s, err
}
