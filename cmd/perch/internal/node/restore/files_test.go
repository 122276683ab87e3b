package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/backup/archive"
)

// agreeingConsole records what a restore prints, and confirms everything, as --yes does.
type agreeingConsole struct{ strings.Builder }

func (o *agreeingConsole) PrintField(label, text string) { o.Reportf("%s: %s", label, text) }
func (o *agreeingConsole) Reportf(format string, args ...any) {
	o.WriteString(fmt.Sprintf(format+"\n", args...))
}
func (o *agreeingConsole) Confirm(string) error { return nil }

const balancerManifest = `apiVersion: v1
kind: Pod
metadata: {name: haproxy}
spec:
  containers:
  - name: haproxy
    image: haproxy
    volumeMounts: [{name: config, mountPath: /haproxy.cfg}, {name: tls, mountPath: /tls}, {name: logs, mountPath: /logs}]
  volumes:
  - {name: config, hostPath: {path: HOST/haproxy/haproxy.cfg}}
  - {name: tls, hostPath: {path: HOST/tls}}
  - {name: logs, hostPath: {path: HOST/logs, type: Directory}}
`

// newMachine returns the runner of an empty machine below host, with a backup whose Pod and kubelet use files elsewhere there.
func newMachine(t *testing.T, host string, edits ...func(*archive.Description, *[]archive.File)) (*Runner, *agreeingConsole) {
	t.Helper()
	uid, gid := os.Getuid(), os.Getgid()
	description := archive.Description{Node: "cp-1", ManifestDir: host + "/kubernetes/manifests", DropInDir: host + "/drop-ins", Directories: map[string]archive.Directory{}}
	for name, mode := range map[string]uint32{"haproxy": 0o710, "tls": 0o700, "tls/sub": 0o750, "logs": 0o1770, "drop-ins": 0o755} {
		description.Directories[filepath.Join(host, name)] = archive.Directory{Mode: mode, UID: uid, GID: gid}
	}
	if uid == 0 {
		description.Directories[host+"/tls"] = archive.Directory{Mode: 0o700, UID: 99, GID: 98}
	}
	var files []archive.File
	for name, content := range map[string]string{
		"kubernetes/manifests/etcd.yaml":    "apiVersion: v1\nkind: Pod\nmetadata: {name: etcd}\nspec: {containers: [{name: etcd, image: etcd}]}",
		"kubernetes/manifests/haproxy.yaml": strings.ReplaceAll(balancerManifest, "HOST", host),
		"kubernetes/ca.crt":                 "certificate",
		"haproxy/haproxy.cfg":               "frontend",
		"haproxy/unmounted":                 "x",
		"tls/sub/site.pem":                  "key",
	} {
		files = append(files, archive.File{Path: filepath.Join(host, name), Mode: 0o644, UID: uid, GID: gid, Data: []byte(content)})
	}
	for _, edit := range edits {
		edit(&description, &files)
	}
	var file bytes.Buffer
	path := filepath.Join(t.TempDir(), "backup.tar.zst")
	check(t, archive.Write(&file, description, files, strings.NewReader("")))
	check(t, os.WriteFile(path, file.Bytes(), 0o600))

	var c config.AgentConfiguration
	c.Node.Name = "cp-1"
	c.Kubelet.KubeconfigPath = host + "/kubernetes/kubelet.conf"
	c.Kubelet.StaticPodPath = description.ManifestDir
	console := &agreeingConsole{}
	machine := Machine{Config: c, Backups: &backup.Manager{ManifestDir: description.ManifestDir}, RestartKubelet: func(context.Context) error { return nil }}
	r := &Runner{Operator: operator.Operator{Console: console}, Load: func() (Machine, error) { return machine, nil }}
	r.request = Request{Backup: path, CommandLine: []string{"perch", "etcd", "restore", "my backup", "--yes"}}
	check(t, r.load())
	return r, console
}

func allowMounts(r *Runner, host string) {
	r.request.AllowedPaths = []string{host + "/haproxy/haproxy.cfg", host + "/tls", host + "/drop-ins", host + "/logs"}
}

func TestRunner_WritesMountedFilesOnlyWhereTheOperatorAllows(t *testing.T) {
	host := t.TempDir()
	r, console := newMachine(t, host)
	wantError(t, r.installFiles(t.Context()), "nothing was written")
	if entries, err := os.ReadDir(host); err != nil || len(entries) > 0 {
		t.Fatalf("the machine has %v, %v; want nothing", entries, err)
	}
	allowMounts(r, host)
	if want := "perch etcd restore 'my backup' --yes --allow-path " + strings.Join(r.request.AllowedPaths, " --allow-path ") + "\n"; !strings.Contains(console.String(), want) {
		t.Errorf("the output lacks %q:\n%s", want, console)
	}

	check(t, os.Mkdir(host+"/tls", 0o755)) // A package may have created it.
	check(t, r.installFiles(t.Context()))
	for name, want := range map[string]fs.FileMode{
		"haproxy": fs.ModeDir | 0o710, "haproxy/haproxy.cfg": 0o644, "tls": fs.ModeDir | 0o700, "tls/sub": fs.ModeDir | 0o750,
		"tls/sub/site.pem": 0o644, "logs": fs.ModeDir | fs.ModeSticky | 0o770, "drop-ins": fs.ModeDir | 0o755,
	} {
		info, err := os.Stat(filepath.Join(host, name))
		check(t, err)
		if info.Mode() != want {
			t.Errorf("%s has the mode %v, want %v", name, info.Mode(), want)
		}
		if stat := info.Sys().(*syscall.Stat_t); name == "tls" && os.Getuid() == 0 && (stat.Uid != 99 || stat.Gid != 98) {
			t.Errorf("%s belongs to %d:%d, want 99:98", name, stat.Uid, stat.Gid)
		}
	}
	if entries, err := os.ReadDir(host + "/haproxy"); err != nil || len(entries) != 1 {
		t.Errorf("the directory of the allowed file has %v, %v; want only that file", entries, err)
	}
}

func TestRunner_LeavesTheSettingsFromGitAlone(t *testing.T) {
	host := t.TempDir()
	r, _ := newMachine(t, host, func(description *archive.Description, files *[]archive.File) {
		description.Directories[host+"/state/settings/empty"] = archive.Directory{Mode: 0o777, UID: os.Getuid(), GID: os.Getgid()}
		for _, name := range []string{"settings/applied.json", "settings/current.key", "other"} {
			*files = append(*files, archive.File{Path: host + "/state/" + name, Mode: 0o644, UID: os.Getuid(), GID: os.Getgid(), Data: []byte("theirs")})
		}
	})
	r.machine.Config.State.Dir = host + "/state"
	r.request.AllowedPaths = []string{host}
	check(t, errors.Join(os.MkdirAll(host+"/state/settings", 0o700), os.WriteFile(host+"/state/settings/current.key", []byte("mine"), 0o600)))
	check(t, r.installFiles(t.Context()))
	entries, err := os.ReadDir(host + "/state/settings")
	check(t, err)
	if len(entries) != 1 || !hasContent(host+"/state/settings/current.key", []byte("mine")) || !exists(host+"/state/other") {
		t.Errorf("the settings have %v; want only the node's own file there, and the backup's file beside them", entries)
	}
}

func TestRunner_ReplacesNothingBelowAnAllowedPath(t *testing.T) {
	host := t.TempDir()
	r, _ := newMachine(t, host)
	allowMounts(r, host)
	check(t, errors.Join(os.Mkdir(host+"/haproxy", 0o700), os.WriteFile(host+"/haproxy/haproxy.cfg", []byte("mine"), 0o600),
		os.MkdirAll(host+"/tls/sub", 0o700), os.Symlink("nowhere", host+"/tls/sub/site.pem")))
	check(t, r.installFiles(t.Context()))
	if err := r.writeFile(host+"/haproxy", archive.File{Path: host + "/haproxy/haproxy.cfg", UID: os.Getuid(), GID: os.Getgid()}, attributes{labels: &labeler{}}); !errors.Is(err, fs.ErrExist) {
		t.Errorf("writing a file that has appeared since the plan: %v", err)
	}
	data, readErr := os.ReadFile(host + "/haproxy/haproxy.cfg")
	target, linkErr := os.Readlink(host + "/tls/sub/site.pem")
	info, statErr := os.Stat(host + "/tls/sub")
	check(t, errors.Join(readErr, linkErr, statErr))
	if string(data) != "mine" || target != "nowhere" || info.Mode().Perm() != 0o700 {
		t.Errorf("file = %q, link = %q, directory = %v; want them unchanged", data, target, info.Mode())
	}
}

func TestRunner_FollowsNoLinkOutOfAnAllowedPath(t *testing.T) {
	host, outside := t.TempDir(), t.TempDir()
	r, _ := newMachine(t, host)
	allowMounts(r, host)
	check(t, errors.Join(os.Mkdir(host+"/tls", 0o700), os.Symlink(outside, host+"/tls/sub")))
	err := r.installFiles(t.Context())
	if written, _ := filepath.Glob(outside + "/*"); err == nil || len(written) > 0 {
		t.Errorf("a link has led to %q, error = %v", written, err)
	}
}

func TestRunner_ReplacesTheManifestsOfAnAbandonedBackup(t *testing.T) {
	host := t.TempDir()
	r, console := newMachine(t, host)
	allowMounts(r, host)
	manifests := host + "/kubernetes/manifests"
	member := fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: etcd}\nspec: {containers: [{name: etcd, image: abandoned, command: [etcd, --name=cp-1, --data-dir=/data], "+
		"volumeMounts: [{name: data, mountPath: /data}]}], volumes: [{name: data, hostPath: {path: %s/data}}]}", host)
	check(t, errors.Join(
		os.MkdirAll(manifests, 0o700),
		r.dir.WriteParked("etcd.yaml", []byte(member)),
		r.dir.WriteParked("extra.yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: extra}\nspec: {containers: [{name: a, image: a}]}")),
		os.WriteFile(manifests+"/haproxy.yaml", []byte(strings.ReplaceAll(balancerManifest, "HOST", "/abandoned")), 0o600),
		os.MkdirAll(host+"/data/member", 0o700),
	))
	if r.hasAbandonedInstallation() {
		t.Error("the parked manifests of a node with data would be replaced")
	}
	check(t, os.Remove(host+"/data/member"))
	if !r.hasAbandonedInstallation() {
		t.Fatal("the abandoned installation is not recognized")
	}
	check(t, r.installFiles(t.Context()))
	parked, err := r.dir.ListParked()
	if err != nil || len(parked) != 1 || bytes.Contains(parked[0].Data, []byte("abandoned")) {
		t.Errorf("parked manifests = %v, %v; want only the backup's etcd", parked, err)
	}
	if !strings.Contains(console.String(), "Keeps: "+manifests+"/haproxy.yaml") {
		t.Errorf("the output does not name the manifest that is kept:\n%s", console)
	}
}

func TestRunner_AsksForWhatTheKubeletNeeds(t *testing.T) {
	host := t.TempDir()
	r, console := newMachine(t, host, func(d *archive.Description, files *[]archive.File) {
		d.KubeletFiles = []string{host + "/serving/kubelet.key"}
		d.Directories[host+"/audit"] = archive.Directory{Mode: 0o700, UID: os.Getuid(), GID: os.Getgid()}
		manifest := strings.NewReplacer("haproxy\n", "audit\n", "name: haproxy", "name: audit", "HOST/logs, type: Directory", host+"/audit/audit.log, type: FileOrCreate", "HOST", host).Replace(balancerManifest)
		*files = append(*files, archive.File{Path: d.KubeletFiles[0], Mode: 0o600, UID: os.Getuid(), GID: os.Getgid()},
			archive.File{Path: d.ManifestDir + "/audit.yaml", Data: []byte(manifest)})
	})
	allowMounts(r, host)
	wantError(t, r.installFiles(t.Context()), "nothing was written")
	needed := []string{host + "/serving/kubelet.key", host + "/audit"}
	if want := " --allow-path " + strings.Join(needed, " --allow-path ") + "\n"; !strings.Contains(console.String(), want) {
		t.Errorf("the output lacks %q:\n%s", want, console)
	}
	r.request.AllowedPaths = append(r.request.AllowedPaths, needed...)
	check(t, r.installFiles(t.Context()))
	if !exists(needed[0]) || !exists(needed[1]) {
		t.Errorf("one of %q is missing", needed)
	}
}

func TestRunner_PrintsTheLabelsThatABackupLacks(t *testing.T) {
	for name, labels := range map[string]*archive.SELinux{"an older backup": nil, "a backup with labels": {}} {
		t.Run(name, func(t *testing.T) {
			host := t.TempDir()
			r, console := newMachine(t, host, func(d *archive.Description, _ *[]archive.File) { d.SELinux = labels })
			r.machine.Backups.Host.HasSELinux = true
			allowMounts(r, host)
			check(t, r.installFiles(t.Context()))
			command := "chcon -R -t container_file_t " + host + "/haproxy/haproxy.cfg " + host + "/tls\n"
			if strings.Contains(console.String(), command) != (labels == nil) {
				t.Errorf("want %q only without labels:\n%s", command, console)
			}
		})
	}
}
