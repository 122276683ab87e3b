package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/robfig/cron/v3"
	kubeletv1beta1 "k8s.io/kubelet/config/v1beta1"

	"github.com/perch-gitops/perch/internal/headroom"
	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/selinux"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/sync/backup"
)

// BackupSchedule returns the parsed backup.schedule, or nil if there is none.
func (c AgentConfiguration) BackupSchedule() (cron.Schedule, error) {
	if c.Backup.Schedule == "" {
		return nil, nil
	}
	return parseSchedule(c.Backup.Schedule, fmt.Sprintf("use a value such as %q or \"@daily\"", backup.RecommendedSchedule))
}

func (c AgentConfiguration) validateBackup(report problemReporter) {
	report.addAll("backup.", c.Backup.Validate())
	if _, err := c.BackupSchedule(); err != nil {
		report("backup.schedule", "%v", err)
	}
	if c.Backup.Schedule != "" && (c.Health.Mode == HealthNone || c.Etcd.Mode == HealthNone) {
		report("backup.schedule", "needs access to etcd; remove it, or remove etcd.mode and health.mode")
	}
	for i, destination := range c.Backup.Destinations {
		if destination.Directory != "" && strings.HasPrefix(filepath.Clean(destination.Directory)+"/", filepath.Clean(c.State.Dir)+"/") {
			report(fmt.Sprintf("backup.destinations[%d].directory", i), "must be outside state.dir, which has its own copy of each backup")
		}
	}
}

func (c AgentConfiguration) backupFileReferences() (files []fileReference) {
	for i, destination := range c.Backup.Destinations {
		if s3 := destination.S3; s3 != nil {
			prefix := fmt.Sprintf("backup.destinations[%d].s3.", i)
			files = append(files,
				fileReference{prefix + "accessKeyIDFile", s3.AccessKeyIDFile, secretfile.ReadToken},
				fileReference{prefix + "secretAccessKeyFile", s3.SecretAccessKeyFile, secretfile.ReadToken},
				fileReference{prefix + "caFile", s3.CAFile, secretfile.ReadPublic})
		}
	}
	return files
}

// LacksOnlyTheKubelet reports whether an error of Load concerns only the kubelet's settings, as it does on a new machine.
func LacksOnlyTheKubelet(err error) bool {
	problems, ok := errors.AsType[strictyaml.Problems](err)
	return ok && !slices.ContainsFunc(problems, func(p strictyaml.Problem) bool { return !strings.HasPrefix(p.Field, "kubelet.") })
}

// BackupHost describes the files that backups must include or leave out, apart from those that the manifests name.
func (c AgentConfiguration) BackupHost() backup.Host {
	host := backup.Host{
		Files:        c.listNodeFiles(),
		KubeletFiles: c.Kubelet.Files,
		Kubeconfig:   c.Kubelet.KubeconfigPath,
		HasSELinux:   selinux.IsEnabled(),
		DropInDir:    c.Kubelet.DropInDir,
		KubeletDir:   c.Kubelet.RootDir,
		OwnDirs:      []string{filepath.Dir(DefaultPath), c.Etcd.Snapshots},
		Credentials:  []string{c.Path}, // The URL of a notification may be a secret.
	}
	for _, file := range c.fileReferences() {
		// The agent only borrows the credentials of the kubelet and of etcd.
		isBorrowed := strings.HasPrefix(file.field, "kubelet.") || strings.HasPrefix(file.field, "etcd.")
		isPublic := slices.ContainsFunc([]string{".caFile", ".certificateFile", ".knownHostsFile"}, func(suffix string) bool { return strings.HasSuffix(file.field, suffix) })
		if file.path != "" && !isBorrowed && !isPublic {
			host.Credentials = append(host.Credentials, file.path)
		}
	}
	return host
}

// listNodeFiles returns the files with which a new machine can run this node's kubelet, and kubeadm's credentials for an
// administrator. Some of them may not exist.
func (c AgentConfiguration) listNodeFiles() []string {
	k := c.Kubelet
	files := slices.Concat([]string{k.KubeconfigPath, k.ClientCertificatePath()}, c.ListAdminKubeconfigs(), k.Flags)
	if k.Config != "" {
		files = append(files, k.Config, filepath.Join(filepath.Dir(k.Config), "instance-config.yaml"))
	}
	files = slices.DeleteFunc(files, func(file string) bool { return !filepath.IsAbs(file) })
	for i, file := range files {
		files[i] = filepath.Clean(file)
	}
	return files
}

// ListAdminKubeconfigs returns the places of kubeadm's kubeconfigs for an administrator.
func (c AgentConfiguration) ListAdminKubeconfigs() []string {
	dir := filepath.Dir(c.Kubelet.KubeconfigPath)
	return []string{filepath.Join(dir, "super-admin.conf"), filepath.Join(dir, "admin.conf")}
}

// BackupSpace returns the limits on the disk space that backups and snapshots may take.
func (c AgentConfiguration) BackupSpace() headroom.Disk {
	// The container runtimes keep their images below /var/lib by default.
	return headroom.Disk{Thresholds: c.Kubelet.Rules.DiskThresholds, KubeletDirs: []string{c.Kubelet.RootDir, "/var/lib"}}
}

// defaultEvictionThresholds holds the kubelet's defaults for disk space and memory (pkg/kubelet/eviction/defaults_linux.go).
var defaultEvictionThresholds = map[string]string{"memory.available": "100Mi", "nodefs.available": "10%", "imagefs.available": "15%"}

// listDiskThresholds returns the amounts of free disk space below which the kubelet evicts Pods.
func listDiskThresholds(file kubeletv1beta1.KubeletConfiguration, flags map[string]string) []string {
	return listThresholds(file, flags, "fs.available")
}

// listThresholds returns the hard and soft eviction thresholds of the signals that end with suffix. Any hard threshold
// replaces all defaults, unless mergeDefaultEvictionSettings is set (cmd/kubelet/app/server.go, loadConfigFile).
func listThresholds(file kubeletv1beta1.KubeletConfiguration, flags map[string]string, suffix string) (thresholds []string) {
	hard := map[string]string{}
	if file.EvictionHard == nil || *cmp.Or(file.MergeDefaultEvictionSettings, new(false)) {
		maps.Copy(hard, defaultEvictionThresholds)
	}
	maps.Copy(hard, file.EvictionHard)
	for flag, signals := range map[string]map[string]string{"eviction-hard": hard, "eviction-soft": file.EvictionSoft} {
		if text, isSet := flags[flag]; isSet {
			signals = map[string]string{}
			for statement := range strings.SplitSeq(text, ",") {
				signal, value, _ := strings.Cut(statement, "<")
				signals[strings.TrimSpace(signal)] = strings.TrimSpace(value)
			}
		}
		for signal, value := range signals {
			if strings.HasSuffix(signal, suffix) {
				thresholds = append(thresholds, value)
			}
		}
	}
	slices.Sort(thresholds)
	return thresholds
}
