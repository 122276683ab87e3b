package config

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// CheckDirectories reports the configured directories that the agent cannot write to, with instructions for granting
// access. The systemd unit allows writes to only a few paths (packaging/perch.service), so without this check a change
// could fail midway with "read-only file system".
func CheckDirectories(c AgentConfiguration, checkWritable func(dir string) error) (problems strictyaml.Problems) {
	metricsDir := ""
	if c.Metrics.Textfile != "" {
		metricsDir = filepath.Dir(c.Metrics.Textfile)
	}
	for _, target := range []struct{ field, dir, grantPath string }{
		// Access is granted to the parent, because the agent loses access to a directory that the unit lists directly
		// when that directory is replaced.
		{"kubelet.staticPodPath", c.Kubelet.StaticPodPath, filepath.Dir(c.Kubelet.StaticPodPath)},
		{"state.dir", c.State.Dir, c.State.Dir},
		{"state.volumes", c.State.Volumes, filepath.Dir(c.State.Volumes)},
		{"etcd.snapshots", c.Etcd.Snapshots, c.Etcd.Snapshots},
		{"socket", filepath.Dir(c.Socket), filepath.Dir(c.Socket)},
		{"metrics.textfile", metricsDir, metricsDir},
	} {
		if target.dir == "" {
			continue
		}
		var reason, directive, mkdirCommand, diskHint string
		switch err := checkWritable(target.dir); {
		case errors.Is(err, unix.EROFS):
			reason = "is read-only for the agent"
			directive = "ReadWritePaths=" + target.grantPath
			diskHint = "; if the file system itself is mounted read-only, for example after a disk error (see dmesg), fix that instead"
		case errors.Is(err, unix.EACCES) && slices.Contains(c.ListKubernetesDirs(), target.dir):
			problems = append(problems, strictyaml.Problem{
				Field:   target.field,
				Message: target.dir + " is not writable by the agent, because it or a directory above it is owned by another user",
				Fix:     "run `perch setup`, which gives the service CAP_DAC_OVERRIDE",
			})
			continue
		case errors.Is(err, unix.EACCES):
			reason = "is owned by another user and not writable by the agent"
			directive = "CapabilityBoundingSet=CAP_DAC_OVERRIDE"
		default:
			continue
		}
		// A unit fails to start if it lists a path that does not exist.
		if _, err := os.Stat(target.grantPath); errors.Is(err, fs.ErrNotExist) {
			mkdirCommand = "mkdir -p " + target.grantPath + "; "
		}
		fix := fmt.Sprintf("to grant the service access, run: %ssystemctl edit perch, add %s under [Service], then run: systemctl restart perch%s",
			mkdirCommand, directive, diskHint)
		problems = append(problems, strictyaml.Problem{Field: target.field, Message: target.dir + " " + reason, Fix: fix})
	}
	return problems
}

// ListKubernetesDirs returns the directories that the agent writes and that an installer may own. Kubespray gives them to the
// user "kube" on every run.
func (c AgentConfiguration) ListKubernetesDirs() []string {
	return []string{c.Kubelet.StaticPodPath, c.State.Volumes}
}

// CheckWritable returns an error unless dir is writable. If dir does not exist, its closest existing ancestor is checked.
func CheckWritable(dir string) error {
	err := unix.Access(dir, unix.W_OK)
	if errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir) {
		return CheckWritable(filepath.Dir(dir))
	}
	return err
}

// NewServiceWriteCheck returns a function like CheckWritable that applies the restrictions of perch's systemd service
// rather than those of the calling process. It reads the unit and its drop-ins (systemd.exec(5), "ProtectSystem=" and
// "CapabilityBoundingSet="). If the service is not installed, every directory is considered writable.
func NewServiceWriteCheck(ctx context.Context) func(dir string) error {
	// The properties are empty without systemd.
	output, _ := exec.CommandContext(ctx, "systemctl", "show", "perch.service",
		"--property=LoadState,ProtectSystem,ReadWritePaths,User,CapabilityBoundingSet").Output()
	properties := map[string]string{}
	for line := range strings.Lines(string(output)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		properties[name] = value
	}
	// The unit's StateDirectory= and RuntimeDirectory= are always writable.
	writablePaths := []string{"/var/lib/perch", "/run/perch"}
	for path := range strings.FieldsSeq(properties["ReadWritePaths"]) {
		writablePaths = append(writablePaths, strings.TrimLeft(path, "-+"))
	}
	capabilities, hasCapabilities := properties["CapabilityBoundingSet"]
	obeysModes := hasCapabilities && !slices.Contains(strings.Fields(capabilities), "cap_dac_override")
	isSameUser := os.Getuid() == 0 && slices.Contains([]string{"", "root", "0"}, properties["User"])
	return func(dir string) error {
		isListed := slices.ContainsFunc(writablePaths, func(path string) bool { return dir == path || strings.HasPrefix(dir, path+"/") })
		switch {
		case properties["LoadState"] != "loaded":
			return nil
		case properties["ProtectSystem"] == "strict" && !isListed:
			return unix.EROFS
		case obeysModes && isSameUser:
			return checkWritableWithoutCapabilities(dir)
		default:
			return nil
		}
	}
}
