//go:build e2e

package singlenode

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/test/framework/node"
)

// A control plane whose Pods use ConfigMaps: two that read files without being the machine's root, and an API server with an audit policy.
func TestStaticPodsWithConfigMaps(t *testing.T) {
	t.Parallel()
	r := controlPlane(t, node.Options{Name: "files-1", UserNamespaces: true}, "deadline: 2m, soak: 3s")
	if _, err := r.n.MountVolumes(t.Context()); err != nil {
		t.Fatal(err)
	}
	r.put("overlays/app/kustomization.yaml", "resources: [app.yaml, reader.yaml, mapped.yaml]\nconfigMapGenerator: [{name: text, namespace: kube-system, literals: [text=hello]}]\n")
	r.put("overlays/app/reader.yaml", fmt.Sprintf(readingPod, "reader", "hostNetwork: true", "reader", fmt.Sprintf("127.0.0.1:%d", r.freePort())))
	r.put("overlays/app/mapped.yaml", fmt.Sprintf(readingPod, "mapped", "hostUsers: false", "mapped", "127.0.0.1:8080"))
	r.sub("ReadByOthersThanRoot", (*rig).bootstrap) // they are healthy once they have read their files
	r.sub("AnAuditPolicyComesByPush", anAuditPolicyComesByPush)
	r.sub("ABrokenPolicyIsRolledBackWithItsFile", aBrokenPolicyIsRolledBackWithItsFile)
	r.sub("ARebootWithoutPerch", aRebootWithoutPerch)
	r.sub("DeletedUnderARunningPod", deletedUnderARunningPod)
}

// readingPod is a Pod of a user that may read its file only as a member of the Pod's group.
const readingPod = `apiVersion: v1
kind: Pod
metadata: {name: %s, namespace: kube-system, annotations: {perch/wave: "40"}}
spec:
  %s
  terminationGracePeriodSeconds: 1
  securityContext: {runAsUser: 1000, runAsGroup: 1000, runAsNonRoot: true, fsGroup: 3000}
  containers:
  - name: %s
    image: perch.test/app:1
    imagePullPolicy: IfNotPresent
    command: [app, "--listen=%s"]
    readinessProbe: {exec: {command: [app, --read=/v/text]}, periodSeconds: 1, timeoutSeconds: 10}
    volumeMounts: [{name: v, mountPath: /v}]
  volumes: [{name: v, configMap: {name: text, defaultMode: 0400}}]
`

const policyFile = "components/audit/policy.yaml"

// mounted is the folder that a Pod mounts in place of a ConfigMap, as this process finds it.
func (r *rig) mounted(pod string) string {
	r.Helper()
	named := configmap.ReferencedDigests([]byte(r.manifests()[pod+".yaml"]))
	if len(named) != 1 {
		r.Fatalf("%s.yaml names the folders %q", pod, named)
	}
	return filepath.Join(r.n.Dir, "volumes", named[0])
}

func anAuditPolicyComesByPush(r *rig) {
	if err := os.CopyFS(filepath.Join(r.git.Dir, "components/audit"), os.DirFS("../../../examples/configmaps/audit")); err != nil {
		r.Fatal(err)
	}
	r.edit(overlayFile, "patches:\n", "components:\n- ../../components/audit\npatches:\n")
	before := r.uidsByPod()
	r.start()
	commit := r.pushed("an audit policy")
	r.until(5*time.Minute, "it is confirmed", func() bool { return r.confirmed(commit) })
	r.onlyChanged(before, "kube-apiserver")
	r.until(time.Minute, "the API server writes an audit log", func() bool {
		logs, err := filepath.Glob(filepath.Join(r.n.Dir, "pods-logs", "kube-system_kube-apiserver-*", "kube-apiserver", "*.log"))
		return err == nil && slices.ContainsFunc(logs, func(log string) bool {
			text, err := os.ReadFile(log)
			return err == nil && strings.Contains(string(text), `"kind":"Event","apiVersion":"audit.k8s.io/v1"`)
		})
	})
}

func aBrokenPolicyIsRolledBackWithItsFile(r *rig) {
	good := r.mounted("kube-apiserver")
	want, err := os.ReadFile(filepath.Join(r.git.Dir, policyFile))
	if err != nil {
		r.Fatal(err)
	}
	r.edit(policyFile, "kind: Policy", "kind: Polity")
	r.start()
	r.awaitFailedRehearsal(r.pushed("an audit policy that is none"))
	r.addPrintedOverride()
	r.awaitRollback(5*time.Minute, r.pushed("Skip the rehearsal"))
	r.apiServerIsBack()
	if got, err := os.ReadFile(filepath.Join(r.mounted("kube-apiserver"), "policy.yaml")); r.mounted("kube-apiserver") != good || string(got) != string(want) {
		r.Errorf("it reads %s from %s, %v", got, r.mounted("kube-apiserver"), err)
	}
	r.git.Git("revert", "--no-edit", "HEAD", "HEAD~")
	r.until(time.Minute, "the revert is noted", func() bool { return r.status().LastSync.Outcome == "Unchanged" })
}

// aRebootWithoutPerch: the kubelet needs nobody to start these Pods.
func aRebootWithoutPerch(r *rig) {
	if err := r.n.CutPower(r.Context()); err != nil {
		r.Fatal(err)
	}
	r.tl.Add("test   the power is cut")
	if err := r.n.StartKubelet(r.Context()); err != nil {
		r.Fatal(err)
	}
	r.apiServerIsBack()
	r.untilReady("reader", "mapped")
}

func (r *rig) untilReady(names ...string) {
	r.Helper()
	r.until(3*time.Minute, strings.Join(names, " and ")+" can read", func() bool {
		pods, err := r.podsNow()
		return err == nil && !slices.ContainsFunc(names, func(name string) bool { return !node.Ready(ptr(pods[name])) })
	})
}

// deletedUnderARunningPod: a container that starts while its folder is gone gets an empty one from the runtime, and holds that. It finds its file once perch is there.
func deletedUnderARunningPod(r *rig) {
	folder, killed := r.mounted("reader"), containersOf(r.pods()["reader"])
	if err := os.RemoveAll(folder); err != nil {
		r.Fatal(err)
	}
	r.killContainers("reader")
	var before []string
	r.until(time.Minute, "the runtime has made an empty folder, and the next container cannot read", func() bool {
		made, err := os.ReadDir(folder)
		pod := r.pods()["reader"]
		before = containersOf(pod)
		return err == nil && len(made) == 0 && len(before) > 0 && !slices.Equal(before, killed) && !node.Ready(&pod)
	})
	r.start()
	r.untilReady("reader")
	if after := containersOf(r.pods()["reader"]); !slices.Equal(before, after) {
		r.Errorf("the container is %s and was %s: it found its file only when it started again", after, before)
	}
}
