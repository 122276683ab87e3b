package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// kubeletFlags holds the kubelet's command-line flags by name, and the directory that relative paths are resolved against.
type kubeletFlags struct {
	values     map[string]string
	workingDir string
}

func (f kubeletFlags) resolvePath(name string) string {
	return makeAbsolute(f.values[name], f.workingDir)
}

// readFlags reads the kubelet's flags from environment files in the format of kubeadm and its packages:
//
//	KUBELET_KUBEADM_ARGS="--hostname-override=cp-1 --root-dir=/data/kubelet"
//
// Later variables and flags override earlier ones. Missing files are ignored.
func readFlags(paths []string) (kubeletFlags, error) {
	// systemd starts services in the root directory (systemd.exec(5), WorkingDirectory=).
	flags := kubeletFlags{values: map[string]string{}, workingDir: "/"}
	var variables []envVar
	var errs []error
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, fmt.Errorf("read kubelet flags: %w", err))
		}
		for _, variable := range parseEnvironmentFile(string(data)) {
			variables = slices.DeleteFunc(variables, func(earlier envVar) bool { return earlier.name == variable.name })
			variables = append(variables, variable)
		}
	}
	// kubeadm's systemd drop-in passes KUBELET_EXTRA_ARGS after all other variables.
	var extraArgs string
	for _, variable := range variables {
		if variable.name == "KUBELET_EXTRA_ARGS" {
			extraArgs = variable.value
			continue
		}
		flags.parse(SplitWords(variable.value))
	}
	flags.parse(SplitWords(extraArgs))
	return flags, errors.Join(errs...)
}

// parse adds the flags of a command line.
func (f kubeletFlags) parse(words []string) {
	for _, flag := range controlplane.ParseFlags(words) {
		value := ""
		if flag.HasValue {
			value = flag.Value
		}
		// These flags accumulate when they are repeated (k8s.io/component-base/cli/flag).
		if flag.Name == "node-labels" || flag.Name == "feature-gates" {
			value = f.values[flag.Name] + "," + value
		}
		f.values[flag.Name] = value
	}
}

func makeAbsolute(path, dir string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}
