//go:build e2e

package singlenode

import (
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/node"
)

// TestInterruption_Downtime measures what a flag of etcd costs its only API server, on two nodes at the same time: with
// perch's defaults, and with a rename.
func TestInterruption_Downtime(t *testing.T) {
	const oldFlag, newFlag = "--snapshot-count=10000", "--snapshot-count=30000"
	for name, change := range map[string]func(*rig, kubeadmStack){
		"perch": func(r *rig, s kubeadmStack) {
			r.configure("")
			r.start()
			r.changes(s.apiServer, "Tune etcd", func() { r.edit(etcdFile, oldFlag, newFlag) })
			pods := r.podsWithContainers([]string{"kube-apiserver"})
			if status := pods["kube-apiserver"].Status.ContainerStatuses[0]; status.RestartCount == 0 {
				r.Error("perch did not interrupt the API server")
			}
		},
		"rename": func(r *rig, s kubeadmStack) {
			if err := r.n.WriteManifest("etcd.yaml", []byte(strings.Replace(r.manifests()["etcd.yaml"], oldFlag, newFlag, 1))); err != nil {
				r.Fatal(err)
			}
			r.until(time.Minute, "the API server fails", func() bool { return !s.apiServer.Steady(3 * time.Second) })
			r.until(4*time.Minute, "it works again", func() bool { return s.apiServer.Steady(15 * time.Second) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, s := startKubeadmStack(t, node.Options{Name: name})
			isOldEnough := time.After(10*time.Minute + 10*time.Second) // perch does not kill a younger API server.
			r.sub("Adoption", s.testAdoption)
			r.sub("Flag", func(r *rig) {
				<-isOldEnough
				began := time.Now()
				change(r, s)
				s.reportDowntime(r, "a flag of etcd with "+name, began)
			})
		})
	}
}
