//go:build e2e

package singlenode

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/node"
)

// What others have reported of their control planes, with perch and as it went there. The timeline says for how long the API server was away.
func TestOutagesThatOthersHaveReported(t *testing.T) {
	t.Parallel()
	r := controlPlane(t, node.Options{Name: "reported"}, "deadline: 2m, soak: 3s")
	r.edit(overlayFile, "newTag: 3.7.3-0", "newTag: 3.6.16-0")
	r.sub("Bootstrap", (*rig).bootstrap)
	api := node.WatchAbsence(t.Context(), r.n.APIServerReady)
	defer api.Close()
	r.sub("AnUpgradeWithoutItsAPIServer", func(r *rig) { upgradesEtcd(r, api) })
	r.sub("AFileThatIsInNoVolume", func(r *rig) { namesAFileInNoVolume(r, api) })
}

// kubeadm#3297: an upgrade fails since the API server is away for longer than its clients wait. kubeadm moves the old manifest out, then the new one in.
func upgradesEtcd(r *rig, api *node.Absence) {
	away := r.goesInPlace("etcd", node.Etcd37, api, func() { r.edit(overlayFile, "newTag: 3.6.16-0", "newTag: 3.7.3-0") })
	r.result("the API server, while etcd is upgraded", away, r.replacedPlainly("etcd", api, func(file string, content []byte) error {
		if err := r.n.RemoveManifest(file); err != nil {
			return err
		}
		return r.n.WriteManifest(file, content)
	}))
}

// kops#15489: an API server does not start, because a flag names a file that is in no volume of its Pod. It stays down until
// an operator intervenes. perch refuses the change, and the old API server keeps running.
func namesAFileInNoVolume(r *rig, api *node.Absence) {
	const flag = "--audit-policy-file=/etc/kubernetes/audit/policy.yaml"
	r.rests(api)
	before := r.manifests()
	container := r.runningContainer("kube-apiserver")
	began := time.Now()
	r.addFlag(apiserverFile, "--service-account-signing-key-file=/etc/kubernetes/pki/sa.key", flag)
	r.start()
	r.awaitFailedRehearsal(r.pushed("an audit policy that is in no volume"))
	r.rests(api)
	if !maps.Equal(before, r.manifests()) || r.runningContainer("kube-apiserver").Id != container.Id {
		r.Error("the refused commit changed a manifest or restarted the API server")
	}
	from, to := api.Gap(began)
	away := to.Sub(from)
	r.stop()

	good := before["kube-apiserver.yaml"]
	const program = "    - kube-apiserver\n"
	if !strings.Contains(good, program) {
		r.Fatalf("the manifest lacks %q:\n%s", program, good)
	}
	bad := strings.Replace(uidLine.ReplaceAllString(good, ""), program, program+"    - "+flag+"\n", 1)
	began = time.Now()
	if err := r.n.WriteManifest("kube-apiserver.yaml", []byte(attempts.ReplaceAllString(bad, `perch/attempt: "900"`))); err != nil {
		r.Fatal(err)
	}
	longer := away + time.Minute
	r.until(longer+3*time.Minute, "without perch the API server is away for longer, and still is", func() bool {
		from, to := api.Gap(began)
		return !from.IsZero() && to.IsZero() && time.Since(from) > longer
	})
	r.tl.Add("RESULT a file that is in no volume: the API server is away for %.1f s with perch, and without it still after %.1f s", away.Seconds(), longer.Seconds())
	if err := r.n.WriteManifest("kube-apiserver.yaml", []byte(attempts.ReplaceAllString(good, `perch/attempt: "901"`))); err != nil {
		r.Fatal(err)
	}
	r.apiServerIsBack()
}
