package rollout_test

import (
	"testing"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestRollout_RefusesACommandThatStartsWithAFlag(t *testing.T) {
	withSidecar := func(fields string) []hostPod {
		return []hostPod{{name: "app", sidecar: "{name: helper, image: 'helper:1', " + fields + "}"}}
	}
	before := withSidecar("command: [helper]")
	runHostCases(t, lifecycle.Refused, map[string]hostCase{
		"in command": {before: before, after: withSidecar("command: [--v=2]"), want: "spec.containers[1].command in app.yaml"},
		"in args":    {before: before, after: withSidecar("args: [--v=2]")},
	})
}
