package review

import (
	"slices"
	"strings"
	"testing"
)

func TestEngine_SkipsTheSkewOfATagThatIsNoKubernetesVersion(t *testing.T) {
	controlPlane := func(scheduler string) string {
		return newPod("kube-apiserver", "v1.36.3") + "\n---\n" + newPod("kube-scheduler", scheduler)
	}
	before := newTree(oneNode, controlPlane("v1.36.3"))
	report := reviewFiles(t, Options{}, before, newTree(oneNode, controlPlane("v0.36.1")))
	expectFinding(t, slices.Concat(report.Errors, report.Refusals), "")
	if warnings := describeFindings(report.Warnings); !strings.Contains(warnings, "is not a version of Kubernetes") {
		t.Errorf("no warning says that the version is unchecked:\n%s", warnings)
	}
	t.Run("a scheduler that is too old stays refused", func(t *testing.T) {
		expectFinding(t, reviewFiles(t, Options{}, before, newTree(oneNode, controlPlane("v1.33.1"))).Refusals, "VersionSkew")
	})
}

func TestEngine_OnlyWarnsAboutAFieldThatANewerKubeletMayIgnore(t *testing.T) {
	tree := newTree(oneNode, `{apiVersion: v1, kind: Pod, metadata: {name: web, namespace: kube-system},
  spec: {containers: [{name: web, image: "web:1"}], volumes: [{name: scratch, emptyDir: {mode: 448}}]}}`)
	expectFinding(t, reviewFiles(t, Options{KubeletVersion: "v1.37"}, tree, tree).Errors, "emptyDir.mode")
	report := reviewFiles(t, Options{KubeletVersion: "v1.38"}, tree, tree)
	expectFinding(t, slices.Concat(report.Errors, report.Refusals), "")
	expectFinding(t, report.Warnings, "may ignore spec.volumes[0].emptyDir.mode")
}
