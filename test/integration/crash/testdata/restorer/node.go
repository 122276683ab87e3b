package main

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	originalCluster = 1
	newerCluster    = 2
)

// node plays the kubelet and etcd. The member runs while the kubelet sees its manifest, and its peers keep in step with it
// unless peerCluster is set.
type node struct {
	dir            string
	memberCount    int
	hasWALDir      bool
	arePeersOff    bool
	isKubeletOff   bool
	peerCluster    string
	rejoinsAtProbe bool
	isLeaderless   bool
	interrupt      func()
}

func (n *node) path(name string) string { return filepath.Join(n.dir, "node", name) }
func (n *node) databaseFile() string    { return n.path("etcd/data/member/snap/db") }

func (n *node) walDir() string {
	if n.hasWALDir {
		return n.path("etcd/wal")
	}
	return n.path("etcd/data/member/wal")
}

func (n *node) listMembers() (names []string) {
	for i := range n.memberCount {
		names = append(names, fmt.Sprintf("cp-%d", i+1))
	}
	return names
}

// readRunningMember returns the content of the member, or an error if it does not run.
func (n *node) readRunningMember() (content, error) {
	if _, err := os.Stat(n.path("manifests/etcd.yaml")); err != nil {
		return content{}, errors.New("connection refused")
	}
	return readContent(n.databaseFile())
}

// describePeers returns the content of the cluster that peerCluster names.
func (n *node) describePeers() (content, error) {
	c := content{Objects: "peers", Cluster: originalCluster, Revision: 5, Members: n.listMembers()}
	journal, err := state.ReadRestore(n.path("state"))
	switch {
	case journal == nil:
	case n.peerCluster == "restored":
		c.Cluster = journal.ClusterID
		c.Revision = journal.Revision
	case n.peerCluster == "newer":
		c.Cluster = newerCluster
		c.Revision = journal.Revision + etcd.MinRevisionBump
	}
	return c, err
}

func (n *node) Probe(_ context.Context, _ *corev1.Pod, members []etcd.Member) (results []etcd.ProbeResult, _ error) {
	if own, err := n.readRunningMember(); n.rejoinsAtProbe && err == nil && own.Cluster == originalCluster {
		n.rejoinsAtProbe = false
		if err := n.rejoin(); err != nil {
			return nil, err
		}
	}
	for _, m := range members {
		c, err := n.readRunningMember()
		if m.Name != "cp-1" && n.peerCluster != "" {
			c, err = n.describePeers()
		}
		result := etcd.ProbeResult{Name: m.Name}
		if err == nil && (m.Name == "cp-1" || !n.arePeersOff) {
			result.IsRunning = true
			result.ClusterID = c.Cluster
			result.Revision = c.Revision
			result.FrozenRevision = c.FrozenRevision
			result.HasLeader = !n.arePeersOff || len(c.Members) == 1
		}
		if n.isLeaderless && m.Name == "cp-1" && result.IsRunning {
			result.HasLeader = false
			n.interrupt()
		}
		results = append(results, result)
	}
	return results, nil
}

func (n *node) Membership(context.Context, *corev1.Pod) (etcd.Membership, error) {
	c, err := n.readRunningMember()
	return etcd.Membership{ClusterID: c.Cluster, Members: c.listMembers()}, err
}

func (n *node) Usage(context.Context, *corev1.Pod) (state.EtcdUsage, error) {
	_, err := n.readRunningMember()
	return state.EtcdUsage{}, err
}

func (n *node) SaveTemporarySnapshot(_ context.Context, _ *corev1.Pod, path string) (etcd.SnapshotFile, error) {
	database, err := os.ReadFile(n.databaseFile())
	return etcd.SnapshotFile{}, errors.Join(err, os.WriteFile(path, appendHash(database), 0o600))
}

func (n *node) Freeze(_ context.Context, _ *corev1.Pod, revision int64) error {
	return n.setFrozenRevision(revision)
}

func (n *node) DisarmAlarms(context.Context, *corev1.Pod) (int, error) {
	return 0, n.setFrozenRevision(0)
}

func (n *node) setFrozenRevision(revision int64) error {
	c, err := n.readRunningMember()
	if err != nil || c.FrozenRevision == revision {
		return err
	}
	c.FrozenRevision = revision
	database, err := n.encodeDatabase(c)
	if err != nil {
		return err
	}
	return durable.WriteFile(n.databaseFile(), database)
}

func (n *node) CheckRunning(context.Context) error {
	if n.isKubeletOff {
		return errors.New("the kubelet does not respond")
	}
	return nil
}

func (*node) CheckReachable(context.Context, render.Manifests) error { return nil }
func (*node) CountPods(context.Context) (int, error)                 { return 2, nil }
func (*node) CheckCanStart(context.Context, render.Manifest) error   { return nil }
func (*node) StopPod(context.Context, render.Manifest) error         { return nil }
func (*node) KillContainers(context.Context, render.Manifest) error  { return nil }

func (*node) Report(context.Context, render.Manifests) (health.Report, error) {
	return health.Report{}, nil
}

// ExitedContainers runs the temporary Pod of a restore.
func (n *node) ExitedContainers(_ context.Context, m render.Manifest) (map[string]kubelet.Exit, error) {
	container := m.Pod.Spec.Containers[0]
	var exit kubelet.Exit
	if err := n.restoreSnapshot(m.Pod.Spec.Volumes[0].HostPath.Path, container.Command); err != nil {
		exit = kubelet.Exit{Code: 1, Log: err.Error()}
	}
	return map[string]kubelet.Exit{container.Name: exit}, nil
}

// restoreSnapshot plays etcdutl, but syncs nothing.
func (n *node) restoreSnapshot(dir string, command []string) error {
	flags := map[string]string{}
	for _, word := range command {
		name, value, _ := strings.Cut(word, "=")
		flags[name] = value
	}
	c, readErr := readContent(filepath.Join(dir, "snapshot.db"))
	bump, parseErr := strconv.ParseInt(flags["--bump-revision"], 10, 64)
	if err := errors.Join(readErr, parseErr); err != nil {
		return err
	}
	token := fnv.New32()
	_, _ = token.Write([]byte(flags["--initial-cluster-token"])) // A hash returns no error.
	c.Cluster = uint64(token.Sum32())
	c.Revision += bump
	c.Members = strings.Split(regexp.MustCompile(`=[^,]*`).ReplaceAllString(flags["--initial-cluster"], ""), ",")
	member := filepath.Join(dir, "restored", "member")
	return n.writeMember(member, filepath.Join(member, "wal"), c)
}

func (*node) ObserveStart(context.Context, render.Manifest, string) kubelet.StartProgress {
	return kubelet.StartProgress{}
}
