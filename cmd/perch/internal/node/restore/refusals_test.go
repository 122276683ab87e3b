package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/backup/drill"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

// wantRefusal is like wantError, for the error that promises that nothing was changed.
func wantRefusal(t *testing.T, err error, want string) {
	t.Helper()
	wantError(t, err, want)
	if err != nil && !errors.As(err, new(*control.ConflictError)) {
		t.Errorf("%v is no refusal", err)
	}
}

// formatMemberManifest returns an etcd Pod that mounts the directory data below host at /data.
func formatMemberManifest(host, flags string) []byte {
	return fmt.Appendf(nil, `apiVersion: v1
kind: Pod
metadata: {name: etcd}
spec:
  containers: [{name: etcd, image: "etcd:3.7.3", command: [etcd, %s], volumeMounts: [{name: data, mountPath: /data}]}]
  volumes: [{name: data, hostPath: {path: %s/data}}]
`, flags, host)
}

const plainMemberFlags = "--name=cp-1, --data-dir=/data/etcd"

// newMemberNode returns the runner of a node whose etcd has the given flags.
func newMemberNode(t *testing.T, flags string) *Runner {
	t.Helper()
	host := t.TempDir()
	r, _ := newMachine(t, host)
	check(t, os.MkdirAll(r.dir.Path(), 0o700))
	check(t, os.WriteFile(filepath.Join(r.dir.Path(), "etcd.yaml"), formatMemberManifest(host, flags), 0o600))
	return r
}

func TestRunner_RefusesAMemberThatItCannotRestore(t *testing.T) {
	const unknown, overlaps = "cannot tell from the manifest", "overlaps its other data"
	for _, test := range []struct {
		name, flags, want  string
		hasData, hasWALDir bool
	}{
		{name: "a plain member", flags: plainMemberFlags},
		{name: "--force-new-cluster", flags: plainMemberFlags + ", --force-new-cluster", want: "would evict the other members"},
		{name: "that flag turned off", flags: plainMemberFlags + ", --force-new-cluster=false"},
		{name: "data in the container", flags: "--name=cp-1, --data-dir=/elsewhere", want: unknown},
		{name: "a log in an unknown place", flags: plainMemberFlags + `, "--wal-dir=$(DIR)"`, want: unknown},
		{name: "data whose place is only inferred", flags: "--config-file=/missing.yaml", hasData: true, want: unknown},
		{name: "an unknown name", flags: `"--name=$(NAME)", --data-dir=/data/etcd`, want: unknown},
		{name: "a log beside the data", flags: plainMemberFlags + ", --wal-dir=/data/wal", hasWALDir: true},
		{name: "a log in the data directory", flags: plainMemberFlags + ", --wal-dir=/data/etcd", want: overlaps},
		{name: "a log in the member directory", flags: plainMemberFlags + ", --wal-dir=/data/etcd/member/log", want: overlaps},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newMemberNode(t, test.flags)
			if member := filepath.Join(r.dir.Path(), "../../data", memberDir); test.hasData {
				writeMember(t, member, filepath.Join(member, "wal"), oldCluster)
			}
			p, err := r.newPlan()
			wantRefusal(t, err, test.want)
			if err == nil && (p.journal.WALDir != "") != test.hasWALDir {
				t.Errorf("the journal has the WAL directory %q, want one: %t", p.journal.WALDir, test.hasWALDir)
			}
		})
	}
}

// damagingRuntime is a container runtime in which a snapshot can be restored, but the etcd of a drill panics on its data.
type damagingRuntime struct {
	temppod.Node
	temppod.LocalHost
	writeRestoredData func()
}

func (damagingRuntime) CheckReachable(context.Context, render.Manifests) error { return nil }
func (damagingRuntime) CountPods(context.Context) (int, error)                 { return 4, nil }
func (damagingRuntime) KillContainers(context.Context, render.Manifest) error  { return nil }
func (damagingRuntime) AvailableMemory() (uint64, error)                       { return 8 << 30, nil }

func (r damagingRuntime) ExitedContainers(_ context.Context, m render.Manifest) (map[string]kubelet.Exit, error) {
	spec := m.Pod.Spec
	if isDrill := len(spec.InitContainers) > 0; isDrill {
		return map[string]kubelet.Exit{spec.InitContainers[0].Name: {}, spec.Containers[0].Name: {Code: 2, Log: "panic: invalid page"}}, nil
	}
	r.writeRestoredData()
	return map[string]kubelet.Exit{spec.Containers[0].Name: {}}, nil
}

func TestRunner_RefusesASnapshotThatFailsItsDrill(t *testing.T) {
	for _, test := range []struct {
		name                     string
		request                  Request
		isNodeFull, restoresNone bool
		wantVerdict              temppod.Verdict
		want                     string
	}{
		{name: "the drill fails", wantVerdict: temppod.Failed, want: "has failed the drill"},
		{name: "the operator ignores that", request: Request{IgnoresDrill: true}, wantVerdict: temppod.Failed},
		{name: "the drill cannot run", isNodeFull: true, wantVerdict: temppod.Skipped},
		{name: "the first node has run it", request: Request{Join: "id"}, wantVerdict: temppod.Skipped},
		{name: "the restore leaves no data", isNodeFull: true, restoresNone: true, wantVerdict: temppod.Skipped, want: "has no write-ahead log"},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newMemberNode(t, plainMemberFlags)
			r.request = test.request
			p, err := r.newPlan()
			check(t, err)
			p.members = []etcd.Member{{Name: p.name}}
			r.nameDirectories(t.Context(), p)
			work := filepath.Join(p.journal.DataDir, p.journal.Incoming, "work")
			check(t, os.MkdirAll(work, 0o700))
			runtime := damagingRuntime{writeRestoredData: func() {
				if restored := filepath.Join(work, drill.RestoredDir, memberDir); !test.restoresNone {
					writeMember(t, restored, filepath.Join(restored, "wal"), restoredCluster)
				}
			}}
			r.machine.Drills = &drill.Runner{Runner: temppod.Runner{
				Dir: r.dir, Node: runtime, Host: runtime, Log: logrus.New(), RealVolumes: volumes.New(t.TempDir()), Heartbeat: func() {},
			}}
			if !test.isNodeFull {
				r.machine.Drills.MaxPods = 110
			}

			wantError(t, r.buildData(t.Context(), p, work), test.want)
			if p.drill.Verdict != test.wantVerdict {
				t.Errorf("the drill has the result %+v, want %s", p.drill, test.wantVerdict)
			}
			if isStaged := hasData(p.journal, p.journal.Incoming); isStaged != (test.want == "") {
				t.Errorf("the new data is ready: %t", isStaged)
			}
		})
	}
}

func TestRunner_InstallsOnlyTheFilesOfThisNode(t *testing.T) {
	const otherNode = `the certificates and manifests of node "cp-2"`
	for _, test := range []struct {
		name, node, manifestDir string
		// hasAbandoned gives the machine the parked etcd manifest of another backup.
		hasAbandoned, isFilesOnly, isDryRun bool
		wantFiles                           bool
		want                                string
	}{
		{name: "its own backup", node: "cp-1", wantFiles: true},
		{name: "a dry run", node: "cp-1", isDryRun: true},
		{name: "another node's backup", node: "cp-2", want: otherNode},
		{name: "its own backup after an abandoned one", node: "cp-1", hasAbandoned: true, wantFiles: true},
		{name: "only the snapshot of another node", node: "cp-2", hasAbandoned: true},
		{name: "only the files of another node", node: "cp-2", hasAbandoned: true, isFilesOnly: true, want: otherNode},
		{name: "manifests in a foreign directory", node: "cp-1", manifestDir: "/foreign", want: "which is not below"},
	} {
		t.Run(test.name, func(t *testing.T) {
			host := t.TempDir()
			r, _ := newMachine(t, host, func(d *archive.Description, _ *[]archive.File) {
				d.Node = test.node
				if test.manifestDir != "" {
					d.ManifestDir = host + test.manifestDir
				}
			})
			r.machine.Config.Kubelet.StaticPodPath = host + "/kubernetes/manifests"
			allowMounts(r, host)
			r.request.IsFilesOnly = test.isFilesOnly
			r.Operator.IsDryRun = test.isDryRun
			if test.hasAbandoned {
				check(t, os.MkdirAll(r.dir.Path(), 0o700))
				check(t, r.dir.WriteParked("etcd.yaml", formatMemberManifest(host, plainMemberFlags)))
			}
			wantRefusal(t, r.installFiles(t.Context()), test.want)
			if hasFiles := exists(host + "/kubernetes/ca.crt"); hasFiles != test.wantFiles {
				t.Errorf("the machine has the backup's files: %t, want %t", hasFiles, test.wantFiles)
			}
		})
	}
}

func TestRunner_InstallsNoManifestsForAnotherKubelet(t *testing.T) {
	for _, test := range []struct {
		name string
		// reload edits what the node finds once it has the files.
		reload func(*Machine) error
		want   string
	}{
		{name: "an invalid configuration", reload: func(*Machine) error { return errors.New("bad file") }, want: "bad file"},
		{name: "no kubelet", reload: func(m *Machine) error { m.KubeletErr = errors.New("no kubelet"); return nil }, want: "no kubelet"},
		{name: "another directory", reload: func(m *Machine) error { m.Config.Kubelet.StaticPodPath += "-2"; return nil }, want: "kubelet reads"},
	} {
		t.Run(test.name, func(t *testing.T) {
			host := t.TempDir()
			r, _ := newMachine(t, host)
			allowMounts(r, host)
			machine := r.machine
			r.Load = func() (Machine, error) {
				err := test.reload(&machine)
				return machine, err
			}
			wantError(t, r.installFiles(t.Context()), test.want)
			if manifests, _ := filepath.Glob(host + "/kubernetes/manifests*/*"); len(manifests) > 0 {
				t.Errorf("the machine has received %q", manifests)
			}
		})
	}
}

func TestRunner_StartsNoAPIServerWhoseManifestsItCannotWrite(t *testing.T) {
	const apiServer = `apiVersion: v1
kind: Pod
metadata: {name: api}
spec: {containers: [{name: kube-apiserver, image: kube-apiserver, command: [kube-apiserver, "--etcd-servers=https://127.0.0.1:1"]}]}`
	r, _ := newMachine(t, t.TempDir(), func(d *archive.Description, files *[]archive.File) {
		*files = []archive.File{{Path: d.ManifestDir + "/api.yaml", Data: []byte(apiServer)}}
		d.DropInDir = ""
	})
	r.request.IsFilesOnly = true
	machine := r.machine
	machine.RestartKubelet = func(context.Context) error {
		return errors.Join(os.MkdirAll(filepath.Dir(r.dir.Path()), 0o700), os.WriteFile(r.dir.Path(), nil, 0o600))
	}
	r.Load = func() (Machine, error) { return machine, nil }
	if err := r.installFiles(t.Context()); err == nil || !strings.Contains(err.Error(), "not a directory") {
		t.Errorf("error = %v, want that of the manifest directory", err)
	}
}
