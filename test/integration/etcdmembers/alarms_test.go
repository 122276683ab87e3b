//go:build e2e

package etcdmembers

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/sync/etcd"
)

func TestClient_DisarmsTheAlarmsOfOneMember(t *testing.T) {
	c := newCluster(t, "3.6", "3.6", "3.6")
	local, client := c.members[0], c.perch()
	var ids []string
	for _, m := range c.members[1:] {
		id := m.status(t).Header.MemberId
		ids = append(ids, fmt.Sprintf("%x", id))
		local.must(t, func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := pb.NewMaintenanceClient(conn).Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_CORRUPT, MemberID: id})
			return err
		})
	}
	if count, err := client.DisarmAlarmsOf(t.Context(), local.pod(), ids[0]); count != 1 || err != nil {
		t.Fatalf("disarmed %d alarms: %v", count, err)
	}
	eventually(t, "only the other member's alarm remains", func() error {
		status, err := client.Status(t.Context(), local.pod())
		if want := []etcd.Alarm{{Name: "CORRUPT", MemberID: ids[1], Member: c.members[2].name}}; err == nil && !slices.Equal(status.MemberAlarms, want) {
			return fmt.Errorf("the alarms are %v, want %v", status.MemberAlarms, want)
		}
		return err
	})
}

func TestRemoveMember_FindsTheDamagedLeader(t *testing.T) {
	for _, version := range []string{"3.6", "3.7"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			c := prepared(t, version, version, version)
			for _, m := range c.members {
				m.extra = []string{"--corrupt-check-time=1s"}
				m.start(t)
			}
			for _, m := range c.members {
				m.ready(t)
			}
			leaderID := c.members[0].status(t).Leader
			index := slices.IndexFunc(c.members, func(m *member) bool { return m.status(t).Header.MemberId == leaderID })
			leader, local, follower := c.members[index], c.members[(index+1)%3], c.members[(index+2)%3]
			leader.put(t, "/a", "intact-value")
			// The damaged value is older than the last compaction, as most values of a cluster are.
			if err := c.perch().Compact(t.Context(), leader.pod(), leader.status(t).Header.Revision); err != nil {
				t.Fatal(err)
			}
			leader.put(t, "/b", "other")
			eventually(t, "etcd raises the alarm", func() error {
				// The damage comes first, because a check during the compaction may already have raised a false alarm.
				if err := leader.damageValue("intact-value"); err != nil || len(local.status(t).Errors) == 0 {
					return errors.Join(errors.New("no alarm"), err)
				}
				return nil
			})

			perch, config := agenttest.Perch(), "--config="+local.writeAgentConfig(t)
			advice := fmt.Sprintf("`perch etcd remove-member %x`", leaderID)
			testutil.Run(t, perch, config, "etcd", "status").Want(0, "the data of "+leader.name+" differs", advice)
			testutil.Run(t, perch, config, "etcd", "remove-member", follower.name, "--yes").Want(4, "same hash as the majority", advice)
			testutil.Run(t, perch, config, "etcd", "remove-member", fmt.Sprintf("%x", leaderID), "--yes").Want(0, "Disarmed the alarm CORRUPT")
			for _, m := range []*member{local, follower} {
				m.put(t, "/c", "written")
				if got := m.get(t, "/a"); got != "intact-value" {
					t.Errorf("%s serves %q", m.name, got)
				}
			}
		})
	}
}

// damageValue changes one byte of a value in the database of a running member.
func (m *member) damageValue(value string) error {
	file, err := os.OpenFile(filepath.Join(m.data(), "member/snap/db"), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	data, err := os.ReadFile(file.Name())
	for offset := range data {
		if err == nil && bytes.HasPrefix(data[offset:], []byte(value)) {
			_, err = file.WriteAt([]byte("X"), int64(offset))
		}
	}
	return errors.Join(err, file.Close())
}

// writeAgentConfig returns the configuration file of a node that has only this member's manifest.
func (m *member) writeAgentConfig(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	pod := m.pod()
	pod.APIVersion = "v1"
	pod.Kind = "Pod"
	manifest, err := json.Marshal(pod)
	config := fmt.Appendf(nil, agenttest.Header+`source: {url: %[1]s/fleet}
node: {name: %[2]s}
kubelet: {config: %[1]s/kubelet.yaml, flags: [], rootDir: %[1]s, kubeconfig: %[1]s/kubelet.conf, restart: []}
runtime: {endpoint: "unix://%[1]s/runtime.sock"}
state: {dir: %[1]s/state, volumes: %[1]s/volumes}
socket: %[1]s/s
`, dir, m.name)
	const kubelet = "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nstaticPodPath: manifests\n"
	if err := errors.Join(err,
		os.Mkdir(dir+"/manifests", 0o700),
		os.WriteFile(dir+"/manifests/etcd.yaml", manifest, 0o600),
		os.WriteFile(dir+"/kubelet.yaml", []byte(kubelet), 0o600),
		os.WriteFile(dir+"/perch.yaml", config, 0o600),
	); err != nil {
		t.Fatal(err)
	}
	return dir + "/perch.yaml"
}
