//go:build e2efleet

package multinode

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

// TestCARotation_OnThreeNodes follows the manual's recipe for the cluster's CA. The changes to the files are those of Kubernetes'
// own guide. The agents keep running throughout.
func TestCARotation_OnThreeNodes(t *testing.T) {
	recipe := manual.Blocks(t, "docs/operations.md", "Rotate a CA", "sh")
	copySigner, pushSigner, restart := recipe[0], recipe[1], recipe[2]
	ctx := limit(t, 25*time.Minute)
	a := newAdoptionWith(ctx, t, cluster.Options{EditManifest: func(_ *cluster.Member, _, manifest string) string {
		// Each API server would otherwise take half a minute to stop.
		return strings.Replace(manifest, "    - kube-apiserver\n", "    - kube-apiserver\n    - --shutdown-watch-termination-grace-period=1s\n", 1)
	}})
	readme := readAdoptionCommands(t)
	a.runOnLaptop(ctx, ".", readme[0])
	// etcd has another CA. Leaving it unmanaged saves a minute in each of the nine restarts.
	a.runOnLaptop(ctx, "fleet", "sed -i /etcd.yaml/d base/kustomization.yaml; git rm -q base/etcd.yaml; git commit -qam 'Leave etcd out'\n"+pushCommand)
	for _, m := range a.Nodes {
		a.runOnNode(ctx, m, "printf '%s\\n' 'apiVersion: perch/v1alpha1' 'kind: AgentConfiguration' 'certificates: {restart: true}' 'health: {soak: 1s}' \\\n"+
			"  'source: {schedule: \"@every 5s\"}' > /etc/perch/perch.yaml\n"+readme[1]+copySigner)
	}
	a.awaitCommit(ctx, a.readHead(), time.Minute)
	a.runOnLaptop(ctx, "fleet", pushSigner)
	a.awaitCommit(ctx, a.readHead(), 6*time.Minute)
	first := a.Nodes[0]
	oldBackup := regexp.MustCompile(`/\S+\.tar\.zst`).FindString(a.runOnNode(ctx, first, "perch etcd backup"))
	a.runOnNode(ctx, first, "perch fleet pause --reason 'CA rotation'")

	newCA := filepath.Join(t.TempDir(), "new")
	if err := certtest.NewCA("kubernetes").WriteFiles(newCA); err != nil {
		t.Fatal(err)
	}
	for i, stage := range []struct{ name, commands string }{
		{"both CAs are trusted", "cp ca.crt old.crt; cat $new.crt >> ca.crt"},
		{"the new CA signs", "cat $new.crt old.crt > ca.crt; cp $new.key ca.key; cp $new.crt signer.crt; cp $new.key signer.key\n" +
			"for name in apiserver apiserver-kubelet-client {admin,super-admin,controller-manager,scheduler}.conf; do $kubeadm certs renew $name --config $config; done\n" +
			"rm ../kubelet.conf; $kubeadm init phase kubeconfig kubelet --config $config"},
		{"the old CA is removed", "cp $new.crt ca.crt"},
	} {
		a.Say("%s", stage.name)
		a.changeCAFiles(ctx, "new="+newCA+"\n"+stage.commands)
		if i == 0 { // An agent takes up to a minute to notice.
			a.awaitCAWarnings(ctx, true)
		}
		a.onAllNodes(func(m *cluster.Member) error {
			_, err := a.tryOnNode(ctx, m, restart)
			return err
		})
		a.awaitCAWarnings(ctx, false)
	}

	a.runOnNode(ctx, first, "perch fleet resume; perch etcd backup")
	for _, m := range a.Nodes {
		a.runOnNode(ctx, m, "curl -fsS --noproxy '*' --cacert "+newCA+".crt https://"+m.IP+":6443/readyz")
		a.runOnNode(ctx, m, "perch check", "PASS  coordination", "PASS  certificates", ", 0 failed")
		if restarts := strings.Count(a.readAgentLog(m), "restarting Pods"); restarts != 3 {
			t.Errorf("%s has restarted Pods %d times, want once for each stage", m.Name, restarts)
		}
	}
	a.runOnNode(ctx, first, "perch etcd restore --dry-run "+oldBackup+" 2>&1 || true", "--accept-old-ca")
	a.runOnNode(ctx, first, "perch etcd restore --dry-run --accept-old-ca "+oldBackup, "Passed")
}

// changeCAFiles runs commands in each node's certificate directory, and lets the kubeconfigs and the kubelet trust its ca.crt.
func (a *adoption) changeCAFiles(ctx context.Context, commands string) {
	a.t.Helper()
	// The files are written in place, because Pods mount them.
	const embedCAs = `for file in ../*.conf; do text=$(sed "s|\(certificate-authority-data:\).*|\1 $(base64 -w0 ca.crt)|" $file); echo "$text" > $file; done`
	a.onAllNodes(func(m *cluster.Member) error {
		_, err := a.tryOnNode(ctx, m, fmt.Sprintf("cd /etc/kubernetes/pki; kubeadm=%s config=%s/kubeadm.yaml\n%s\n%s", m.Kubeadm(), m.Dir, commands, embedCAs))
		if err != nil {
			return err
		}
		return m.RestartKubelet(ctx)
	})
}

func (a *adoption) awaitCAWarnings(ctx context.Context, want bool) {
	a.t.Helper()
	for _, m := range a.Nodes {
		a.await(2*time.Minute, fmt.Sprintf("%s warns of a changed CA: %t", m.Name, want), func() bool {
			status, _ := a.tryOnNode(ctx, m, "sleep 1; perch status -o json || true") // A failure leaves no certificates in the output.
			return strings.Contains(status, "ca.crt") && strings.Contains(status, "a changed CA starts no automatic restart") == want
		})
	}
}
