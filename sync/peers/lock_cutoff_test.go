package peers_test

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/peers"
)

func TestTracker_LocksForAMemberWithoutALeader(t *testing.T) {
	const manifest = "apiVersion: v1\nkind: Pod\nmetadata: {name: etcd}\nspec: {hostNetwork: true, containers: [{name: etcd, image: etcd, " +
		"command: [etcd, '--listen-client-urls=http://127.0.0.1:2379'], env: [{name: " + fakes.BehaviorVariable + ", value: " + fakes.WrongPeerPort + "}]}]}\n"
	synctest.Test(t, func(t *testing.T) {
		member, err := render.Parse("etcd.yaml", []byte(manifest))
		if err != nil {
			t.Fatal(err)
		}
		installed := []*corev1.Pod{member.Pod}
		members := &fakes.Etcd{}
		var trackers []*peers.Tracker
		for node, text := range []string{manifest, manifest, strings.Replace(manifest, fakes.WrongPeerPort, "''", 1)} {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, member.File), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			kubelet := fakes.NewKubelet(dir)
			kubelet.CountStaticPods()
			members.Add(kubelet, member.File)
			client := etcd.New(etcd.Config{Dial: fakes.RefuseConnection, Connect: members.Connect(node)})
			transport := &http.Transport{DialContext: fakes.RefuseConnection}
			trackers = append(trackers, peers.New(peers.Config{Etcd: client, Transport: transport, File: filepath.Join(t.TempDir(), "peers.json")}))
		}
		time.Sleep(time.Minute) // The members start.
		trackers[0].Observe(t.Context(), installed)
		members.HasPeerPorts.Store(true)
		if members.SetLeader(1); !members.IsCutOff(0) {
			t.Fatal("the first member still has a leader")
		}
		if err := trackers[0].Lock(t.Context(), installed, true); err != nil {
			t.Fatal(err)
		}
		if err := trackers[2].Lock(t.Context(), installed, true); !errors.Is(err, etcd.ErrLocked) {
			t.Errorf("Lock() on another node = %v, want ErrLocked", err)
		}
	})
}
