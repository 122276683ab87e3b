package controlplane

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// EtcdStorage describes where an etcd member keeps its data, and how it treats that data when it starts.
type EtcdStorage struct {
	// Location describes the place of the data and of the write-ahead log (WAL). It does not depend on where the container
	// mounts them.
	Location string
	// DatabaseDir and WALDir are host paths. Both are empty unless both can be determined.
	DatabaseDir, WALDir string
	// ReadOnlyDir is the container's path of the database or the WAL if a read-only mount holds it, and otherwise empty.
	ReadOnlyDir string
	// IsEphemeral is true if the data or the WAL is on no host path, so that it is lost with the Pod.
	IsEphemeral bool
	// IsOpaque is true if a script or an unreadable configuration file determines the settings.
	IsOpaque bool

	// Name is the name of the member.
	Name string
	// QuotaBytes is the text of the setting quota-backend-bytes.
	QuotaBytes string
	// ForcesNewCluster is true if the member removes all other members from its cluster at every start.
	ForcesNewCluster bool
}

// etcdSettings holds the settings that determine EtcdStorage, under their names in a configuration file
// (server/embed/config.go).
type etcdSettings struct {
	Name            string `json:"name"`
	DataDir         string `json:"data-dir"`
	WALDir          string `json:"wal-dir"`
	QuotaBytes      int64  `json:"quota-backend-bytes"`
	ForceNewCluster bool   `json:"force-new-cluster"`
}

// FindEtcdStorage returns the storage of a Pod's etcd member. readFile returns the content of a host path, and is called
// only for a configuration file.
func FindEtcdStorage(pod *corev1.Pod, member Component, readFile func(hostPath string) ([]byte, error)) EtcdStorage {
	forces, _ := strconv.ParseBool(member.Get("force-new-cluster")) // etcd exits on any other value.
	settings := etcdSettings{Name: member.Get("name"), DataDir: member.Get("data-dir"), WALDir: member.Get("wal-dir"), ForceNewCluster: forces}
	storage := EtcdStorage{QuotaBytes: member.Get("quota-backend-bytes"), IsOpaque: member.IncompleteReason != ""}
	// With a configuration file, etcd ignores its flags and its environment (server/etcdmain/config.go, parse).
	if file := member.Get("config-file"); file != "" {
		var err error
		settings, err = readEtcdSettings(pod, member, file, readFile)
		storage = EtcdStorage{QuotaBytes: strconv.FormatInt(settings.QuotaBytes, 10), IsOpaque: err != nil}
	}
	storage.Name = cmp.Or(settings.Name, "default")
	storage.ForcesNewCluster = settings.ForceNewCluster
	if !slices.ContainsFunc(member.Container.VolumeMounts, func(m corev1.VolumeMount) bool { return findHostPath(pod, m.Name) != "" }) {
		storage.Location = ephemeralLocation
		storage.IsEphemeral = true
		return storage
	}
	if storage.IsOpaque {
		storage.Location = "a directory that a script or configuration file selects"
		return storage
	}
	// The defaults are those of startEtcdOrProxyV2 in server/etcdmain/etcd.go and of server/storage/datadir.
	dataDir := cmp.Or(settings.DataDir, storage.Name+".etcd")
	databaseDir := path.Join(dataDir, "member", "snap")
	walDir := cmp.Or(settings.WALDir, path.Join(dataDir, "member", "wal"))
	storage.setDirs(locateDir(pod, member, databaseDir), locateDir(pod, member, walDir))
	storage.ReadOnlyDir = findReadOnlyDir(member.Container, databaseDir, walDir)
	return storage
}

// findReadOnlyDir returns the first directory whose innermost mount is read-only, or "". A variable may lead into another mount.
func findReadOnlyDir(c corev1.Container, dirs ...string) string {
	for _, dir := range dirs {
		if !path.IsAbs(dir) {
			dir = path.Join(c.WorkingDir, dir)
		}
		if IsResolved(dir) && IsMountedReadOnly(c, dir) {
			return dir
		}
	}
	return ""
}

const ephemeralLocation = "the Pod's temporary storage"

// setDirs sets the location from two results of locateDir.
func (s *EtcdStorage) setDirs(database, wal string) {
	s.IsEphemeral = database == "" || wal == ""
	if path.IsAbs(database) && path.IsAbs(wal) && IsResolved(database+wal) {
		s.DatabaseDir = database
		s.WALDir = wal
	}
	dataDir := strings.TrimSuffix(database, "/member/snap")
	s.Location = cmp.Or(dataDir, ephemeralLocation)
	if wal != database && wal != path.Join(dataDir, "member", "wal") {
		s.Location += " with its WAL in " + cmp.Or(wal, ephemeralLocation)
	}
}

func readEtcdSettings(pod *corev1.Pod, member Component, file string, readFile func(string) ([]byte, error)) (etcdSettings, error) {
	var settings etcdSettings
	hostFile, err := HostFile(pod, member.Container, file)
	if err != nil {
		return settings, err
	}
	data, err := readFile(hostFile)
	if err != nil {
		return settings, err
	}
	err = strictyaml.UnmarshalLenient(data, &settings)
	return settings, err
}

// locateDir returns the host path of a directory in a container, or "" if it has none. Unlike HostFile, it keeps variables,
// and returns a path that is relative to the image's working directory as it is.
func locateDir(pod *corev1.Pod, c Component, dir string) string {
	if !path.IsAbs(dir) {
		dir = path.Join(c.Container.WorkingDir, dir)
	}
	if !path.IsAbs(dir) {
		return dir
	}
	dir = path.Clean(dir)
	mount := findMount(c.Container, dir)
	if mount == nil || findHostPath(pod, mount.Name) == "" {
		return ""
	}
	return path.Join(findHostPath(pod, mount.Name), mount.SubPath, c.Expand(mount.SubPathExpr), strings.TrimPrefix(dir, path.Clean(mount.MountPath)))
}

// findHostPath returns the path of a hostPath volume, or "" for any other volume.
func findHostPath(pod *corev1.Pod, volume string) string {
	for _, v := range pod.Spec.Volumes {
		if v.Name == volume && v.HostPath != nil {
			return v.HostPath.Path
		}
	}
	return ""
}
