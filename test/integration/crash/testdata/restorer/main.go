// Restorer is `perch etcd restore` for the crash matrix: the real command on real directories. The kubelet, etcd and etcdutl
// are played by functions that derive their state from those directories.
//
// Usage:
//
//	restorer DIR create|snapshot|rejoin|restore|from-member|undo|cancel-undo [FLAGS]
//
// The node is in DIR/node. The command create gives it a control plane, and writes DIR/snapshot.db, which the
// command snapshot replaces. The command rejoin does what `kubeadm reset` and `kubeadm join` do.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/restore"
	"github.com/perch-gitops/perch/internal/headroom"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/backup/drill"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

func main() {
	if err := run(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Println("error:", err)
		os.Exit(1)
	}
}

func run(dir, command string, args []string) error {
	n := &node{dir: dir}
	flags := flag.NewFlagSet(command, flag.ContinueOnError)
	flags.IntVar(&n.memberCount, "members", 1, "number of members")
	flags.BoolVar(&n.hasWALDir, "wal-dir", false, "keep the write-ahead log in a directory of its own")
	flags.BoolVar(&n.isKubeletOff, "kubelet-off", false, "start no temporary Pod")
	flags.StringVar(&n.peerCluster, "peers", "", `cluster of the other members: "restored", "newer" or "original" (default: that of this member)`)
	flags.BoolVar(&n.rejoinsAtProbe, "rejoin-at-probe", false, "rejoin while the command waits for the other members")
	flags.BoolVar(&n.isLeaderless, "leaderless", false, "give this member no leader, and interrupt the command once it has seen that")
	snapshot := content{Revision: 100}
	flags.StringVar(&snapshot.Objects, "objects", "backup", "name of the snapshot's data")
	flags.BoolVar(&snapshot.IsEncrypted, "encrypted", false, "give the snapshot an encrypted Secret")
	if err := flags.Parse(args); err != nil {
		return err
	}
	snapshot.Members = n.listMembers()
	var request restore.Request
	switch command {
	case "create":
		return errors.Join(n.create(), n.writeSnapshot(snapshot))
	case "snapshot":
		return n.writeSnapshot(snapshot)
	case "rejoin":
		return n.rejoin()
	case "cancel-undo":
		request.CancelUndo = true
	case "restore":
		request.Backup = filepath.Join(dir, "snapshot.db")
	case "from-member":
		n.arePeersOff = true
		request.FromMember = true
		request.ConfirmedOff = n.listMembers()[1:]
	default:
		request.Undo = true
	}
	runner := &restore.Runner{Load: n.load, Operator: operator.Operator{Console: console{}}, Log: logrus.New()}
	ctx, interrupt := context.WithCancel(context.Background())
	defer interrupt()
	n.interrupt = interrupt
	return runner.Run(ctx, request)
}

func (n *node) load() (restore.Machine, error) {
	machine := restore.Machine{
		Backups:        &backup.Manager{StateDir: n.path("state"), ManifestDir: n.path("manifests"), Space: headroom.Disk{HasNoReserve: true}},
		Etcd:           n,
		Node:           n,
		RestartKubelet: func(context.Context) error { return nil },
		// The node admits no further Pod, so the drill is skipped. The rehearsals of the matrix cover its files.
		Drills: &drill.Runner{Runner: temppod.Runner{
			Dir: manifestdir.New(n.path("manifests")), Node: n, Host: temppod.LocalHost{}, Log: logrus.New(),
			RealVolumes: volumes.New(n.path("volumes")), Heartbeat: func() {},
		}},
	}
	machine.Backups.Volumes = machine.Drills.RealVolumes
	machine.Config.State.Dir = n.path("state")
	machine.Config.Kubelet.StaticPodPath = n.path("manifests")
	machine.Config.Kubelet.KubeconfigPath = n.path("kubelet.conf")
	machine.Config.Kubelet.Restart = []string{"true"}
	return machine, nil
}

const etcdManifest = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  containers:
  - name: etcd
    image: registry.k8s.io/etcd:3.7.3-0
    command: [etcd, --name=cp-1, --data-dir=/data, "--initial-advertise-peer-urls=https://cp-1:2380"WAL]
    volumeMounts: [{name: data, mountPath: /data}, {name: wal, mountPath: /wal}]
  volumes: [{name: data, hostPath: {path: NODE/etcd/data}}, {name: wal, hostPath: {path: NODE/etcd/wal}}]
`

const apiServerManifest = `apiVersion: v1
kind: Pod
metadata: {name: kube-apiserver, namespace: kube-system}
spec: {containers: [{name: kube-apiserver, image: "registry.k8s.io/kube-apiserver:v1.37.2", command: [kube-apiserver]}]}
`

func (n *node) writeSnapshot(c content) error {
	database, err := n.encodeDatabase(c)
	return errors.Join(err, os.WriteFile(filepath.Join(n.dir, "snapshot.db"), appendHash(database), 0o600))
}

func (n *node) create() error {
	var walFlag string
	if n.hasWALDir {
		walFlag = ", --wal-dir=/wal"
	}
	return errors.Join(
		os.WriteFile(n.path("manifests/etcd.yaml"), []byte(strings.NewReplacer("WAL", walFlag, "NODE", n.path("")).Replace(etcdManifest)), 0o600),
		os.WriteFile(n.path("manifests/kube-apiserver.yaml"), []byte(apiServerManifest), 0o600),
		n.writeMember(n.path("etcd/data/member"), n.walDir(), content{Objects: "original", Cluster: originalCluster, Revision: 200, Members: n.listMembers()}),
	)
}

// rejoin replaces everything in etcd's directory with a member of the peers' cluster, and starts the control plane.
func (n *node) rejoin() error {
	c, err := n.describePeers()
	if err != nil {
		return err
	}
	dir := manifestdir.New(n.path("manifests"))
	return errors.Join(
		os.RemoveAll(n.path("etcd/data")),
		n.writeMember(n.path("etcd/data/member"), n.walDir(), c),
		dir.Unpark("etcd.yaml"),
		dir.Unpark("kube-apiserver.yaml"),
	)
}

// console agrees to everything, as --yes does.
type console struct{}

func (console) PrintField(label, text string)      { fmt.Println(label+":", text) }
func (console) Reportf(format string, args ...any) { fmt.Printf(format+"\n", args...) }
func (console) Confirm(string) error               { return nil }
