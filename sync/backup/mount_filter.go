package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/backup/store"
	"github.com/perch-gitops/perch/sync/etcd"
)

// Host describes the files of a node that its manifests do not reveal.
type Host struct {
	// Files lists the files, such as the kubelet's, that a new machine needs although no Pod uses them.
	Files []string
	// KubeletFiles lists the files that the kubelet's settings name, and Kubeconfig is its kubeconfig, which may name more.
	KubeletFiles []string
	Kubeconfig   string
	// HasSELinux is true if the labels of files are meaningful.
	HasSELinux bool
	// DropInDir is the kubelet's --config-dir, or empty. KubeletDir is its root directory.
	DropInDir, KubeletDir string
	// OwnDirs lists the directories of perch that the Manager has no field for.
	OwnDirs []string
	// Credentials names the agent's own secrets, as package secretfile does. No mount adds them to a backup.
	Credentials []string
}

// exclusion is a decision to leave a mounted path out of a backup.
type exclusion struct {
	// reason is empty if the path is not worth mentioning.
	reason string
	// mayBeNeeded is true if a new machine may miss the path, which deserves a warning.
	mayBeNeeded bool
	// isOwn is true for perch's own files. They deserve a warning only if a Pod mounts them directly.
	isOwn bool
	// keepsDirectory is true if a Pod that insists on the directory gets an empty one. isLog also does that for a file.
	keepsDirectory, isLog bool
}

var (
	// systemDirs lists what the operating system provides. The first two rows include kubeadm's mounts
	// (cmd/kubeadm/app/phases/controlplane/volumes.go).
	systemDirs = []string{
		"/etc/ssl/certs", "/etc/pki/ca-trust", "/etc/pki/tls/certs", "/etc/ca-certificates", "/var/lib/ca-certificates",
		"/usr/share/ca-certificates", "/usr/local/share/ca-certificates", "/usr/libexec/kubernetes/kubelet-plugins",
		"/usr/share/zoneinfo",
	}
	// systemParents lists the directories that are mounted for the system's CAs, but whose subdirectories may be the operator's.
	systemParents = []string{"/etc/ssl", "/etc/pki", "/etc/pki/tls"}
	// runtimeDirs lists the directories whose content ends with a reboot.
	runtimeDirs = []string{"/dev", "/proc", "/sys", "/run", "/var/run"}
	// broadDirs lists the directories that belong to the whole machine rather than to a Pod.
	broadDirs = []string{"/", "/etc", "/var", "/var/lib", "/usr", "/usr/bin", "/usr/sbin", "/usr/lib", "/usr/lib64", "/usr/share", "/bin", "/sbin",
		"/lib", "/lib64", "/boot", "/home", "/root", "/tmp", "/var/tmp", "/opt", "/srv", "/mnt", "/usr/local"}
	// dataDirs lists the directories in which programs keep their state (Filesystem Hierarchy Standard 3.0, chapter 5).
	dataDirs = []string{"/var/lib", "/var/cache", "/var/spool"}

	logNamePattern = regexp.MustCompile(`\.log([.-][0-9].*|\.gz)?$`)
	// rotationPattern matches what the API server and logrotate append to the name of a log.
	rotationPattern = regexp.MustCompile(`^[.-][0-9]`)
)

// IsBroad reports whether a directory belongs to the whole machine, as /etc does.
func IsBroad(dir string) bool { return slices.Contains(broadDirs, dir) }

// mountFilter decides which mounted paths a backup leaves out. Each method returns nil for a path that belongs in it.
type mountFilter struct {
	// ownDirs, kubeletDirs and memberDirs list each directory both as it is configured and without links.
	ownDirs, kubeletDirs, memberDirs []string
	logFiles                         []string
	credentials                      [][]byte
	// excluded lists the paths in Config.Exclude.
	excluded []string
}

func (m *Manager) newMountFilter(ctx context.Context, manifests render.Manifests) *mountFilter {
	own := append([]string{m.StateDir, m.ManifestDir, configmap.Root, m.locateFile(configmap.Root)}, m.Host.OwnDirs...)
	f := &mountFilter{ownDirs: withTargets(own...), kubeletDirs: withTargets(m.Host.KubeletDir), logFiles: listLogFiles(manifests)}
	for _, destination := range m.config().Destinations {
		f.ownDirs = append(f.ownDirs, withTargetOnShare(ctx, destination.Directory)...)
	}
	for _, excluded := range m.config().Exclude {
		f.excluded = append(f.excluded, withTargetOnShare(ctx, excluded)...)
	}
	if member, err := etcd.SelectMember(manifests); err == nil {
		data := etcd.LocateData(member)
		f.memberDirs = withTargets(strings.TrimSuffix(data.DatabaseDir, "/member/snap"), data.WALDir)
	}
	// The content identifies a credential, because systemd gives the agent only a copy of the file.
	for _, name := range m.Host.Credentials {
		if location, err := secretfile.ResolvePath(name); err == nil {
			file, _ := (&fileSet{locate: filepath.Clean}).read(location) // No mount can add a file that cannot be read.
			f.credentials = append(f.credentials, bytes.TrimSpace(file.Data))
		}
	}
	return f
}

// withTargets returns the given directories, and those to which their links lead. It drops empty names.
func withTargets(dirs ...string) (all []string) {
	for _, dir := range dirs {
		if dir == "" {
			continue
		}
		all = append(all, path.Clean(dir))
		if target, err := filepath.EvalSymlinks(dir); err == nil {
			all = append(all, target)
		}
	}
	return all
}

// withTargetOnShare is like withTargets for a path that may be on a share. It omits the target if the share hangs.
func withTargetOnShare(ctx context.Context, dir string) []string {
	if dir == "" {
		return nil
	}
	all, err := store.WatchCall(ctx, path.Clean(dir), lookupTimeout, func() ([]string, error) { return withTargets(dir), nil })
	if err != nil {
		return []string{path.Clean(dir)}
	}
	return all
}

func isWithinAny(name string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return IsWithin(name, dir) })
}

// judgePlace judges a path by its name alone, because the sandbox of the service may hide it.
func (f *mountFilter) judgePlace(name string) *exclusion {
	isOfOtherPods := slices.ContainsFunc(f.kubeletDirs, func(dir string) bool {
		return IsWithin(name, path.Join(dir, "pods")) || IsWithin(name, path.Join(dir, "plugins"))
	})
	switch {
	case isWithinAny(name, f.memberDirs): // The snapshot holds this data.
		return &exclusion{}
	case isWithinAny(name, f.ownDirs):
		return &exclusion{reason: "it belongs to perch", isOwn: true}
	case isWithinAny(name, runtimeDirs):
		return &exclusion{reason: "sockets, devices or other runtime files"}
	case isWithinAny(name, f.excluded):
		return &exclusion{reason: "it is in backup.exclude", keepsDirectory: true}
	case IsWithin(name, "/var/log"):
		return &exclusion{reason: "logs", isLog: true}
	case IsWithin(name, "/lib/modules"), IsWithin(name, "/usr/lib/modules"):
		return &exclusion{}
	case isOfOtherPods:
		return &exclusion{reason: "it holds the volumes of other Pods", mayBeNeeded: true}
	default:
		return nil
	}
}

// judgeDirectory judges a directory by its name and by its target, which is the same path without links.
func (f *mountFilter) judgeDirectory(name, target string, isWritableMount bool) *exclusion {
	for _, dir := range []string{name, target} {
		switch e := f.judgePlace(dir); {
		case e != nil:
			return e
		case isWithinAny(dir, systemDirs), slices.Contains(systemParents, dir):
			return &exclusion{}
		case IsBroad(dir), slices.Contains(f.kubeletDirs, dir):
			return &exclusion{reason: "perch does not search such a broad mount", mayBeNeeded: true}
		}
	}
	isData := isWritableMount && isWithinAny(name, dataDirs)
	switch {
	case isData && slices.ContainsFunc(f.memberDirs, func(dir string) bool { return IsWithin(dir, name) }):
		return &exclusion{}
	case isEtcdData(target):
		return &exclusion{reason: "the data of an etcd", keepsDirectory: true}
	case isData && isEmpty(target):
		return &exclusion{keepsDirectory: true}
	case isData:
		return &exclusion{reason: "it seems to hold data, because it is mounted writable", mayBeNeeded: true, keepsDirectory: true}
	default:
		return nil
	}
}

func isEmpty(dir string) bool {
	opened, err := os.Open(dir) //nolint:gosec // Only one name is read.
	if err != nil {
		return false
	}
	defer opened.Close() //nolint:errcheck // It is only a directory.
	_, err = opened.Readdirnames(1)
	return errors.Is(err, io.EOF)
}

// isEtcdData reports whether a directory is the data directory of an etcd.
func isEtcdData(dir string) bool {
	_, err := os.Lstat(path.Join(dir, "member", "snap"))
	return err == nil
}

// judgeFile is like judgeDirectory for anything else. A single file is the operator's choice, even among the system's CAs.
func (f *mountFilter) judgeFile(name, target string, mode fs.FileMode) *exclusion {
	isLog := logNamePattern.MatchString(path.Base(name)) || slices.ContainsFunc(f.logFiles, func(log string) bool {
		suffix, hasStem := strings.CutPrefix(name, strings.TrimSuffix(log, path.Ext(log)))
		return name == log || (hasStem && rotationPattern.MatchString(suffix))
	})
	switch e := f.judgePlace(target); {
	case e != nil:
		return e
	case !mode.IsRegular():
		return &exclusion{reason: "a socket, pipe or device"}
	case isLog:
		return &exclusion{reason: "a log", isLog: true}
	default:
		return nil
	}
}

func (f *mountFilter) judgeContent(data []byte) *exclusion {
	data = bytes.TrimSpace(data)
	if len(data) > 0 && slices.ContainsFunc(f.credentials, func(credential []byte) bool { return bytes.Equal(credential, data) }) {
		return &exclusion{reason: "it is a credential of perch", isOwn: true}
	}
	return nil
}
