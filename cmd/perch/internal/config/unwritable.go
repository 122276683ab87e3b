package config

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// Unwritable returns the folders of the configuration that this agent cannot write to, and how to change that. Its systemd unit allows
// few (packaging/perch.service). Without this check, "read-only file system" would come up in the middle of a change.
func Unwritable(c AgentConfiguration, writable func(dir string) error) (problems strictyaml.Problems) {
	metrics := ""
	if c.Metrics.Textfile != "" {
		metrics = filepath.Dir(c.Metrics.Textfile)
	}
	for _, place := range []struct{ field, dir, grant string }{
		// The parent: a folder that a unit names itself is lost to the agent when somebody replaces it.
		{"kubelet.staticPodPath", c.Kubelet.StaticPodPath, filepath.Dir(c.Kubelet.StaticPodPath)},
		{"state.dir", c.State.Dir, c.State.Dir},
		{"state.volumes", c.State.Volumes, filepath.Dir(c.State.Volumes)},
		{"etcd.snapshots", c.Etcd.Snapshots, c.Etcd.Snapshots},
		{"socket", filepath.Dir(c.Socket), filepath.Dir(c.Socket)},
		{"metrics.textfile", metrics, metrics},
	} {
		if place.dir == "" {
			continue
		}
		var why, line, first, disk string
		switch err := writable(place.dir); {
		case errors.Is(err, unix.EROFS):
			why, line = "is read-only to this agent", "ReadWritePaths="+place.grant
			disk = "; if the disk itself was mounted read-only, as after an error (see dmesg), repair that instead"
		case errors.Is(err, unix.EACCES):
			why, line = "belongs to another user, which keeps this agent out", "CapabilityBoundingSet=CAP_DAC_OVERRIDE"
		default:
			continue
		}
		if _, err := os.Stat(place.grant); errors.Is(err, fs.ErrNotExist) { // a unit that names it would not start
			first = "mkdir -p " + place.grant + "; "
		}
		problems.Add(place.field, "%s %s; for perch's service: %ssystemctl edit perch, write [Service] and below it %s, then systemctl restart perch%s",
			place.dir, why, first, line, disk)
	}
	return problems
}

// Writable checks a folder, or the one in which it would be created.
func Writable(dir string) error {
	err := unix.Access(dir, unix.W_OK)
	if errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir) {
		return Writable(filepath.Dir(dir))
	}
	return err
}

// NewServiceWriteCheck returns Writable for perch's systemd service, whoever calls it. It reads the unit with its drop-ins (systemd.exec(5),
// "ProtectSystem="). Without such a service every folder counts as writable.
func NewServiceWriteCheck(ctx context.Context) func(dir string) error {
	anything := func(string) error { return nil }
	text, err := exec.CommandContext(ctx, "systemctl", "show", "perch.service", "--property=LoadState,ProtectSystem,ReadWritePaths").Output()
	if err != nil {
		return anything
	}
	says := map[string]string{}
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		says[name] = value
	}
	if says["LoadState"] != "loaded" || says["ProtectSystem"] != "strict" {
		return anything
	}
	may := []string{"/var/lib/perch", "/run/perch"} // StateDirectory=, RuntimeDirectory=
	for path := range strings.FieldsSeq(says["ReadWritePaths"]) {
		may = append(may, strings.TrimLeft(path, "-+"))
	}
	return func(dir string) error {
		if slices.ContainsFunc(may, func(path string) bool { return dir == path || strings.HasPrefix(dir, path+"/") }) {
			return nil
		}
		return unix.EROFS
	}
}
