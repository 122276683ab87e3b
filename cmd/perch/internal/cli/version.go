package cli

import (
	"cmp"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"
)

// Version and Commit identify this build. They are set by SetBuildInfo.
var Version, Commit = "devel", "unknown"

// SetBuildInfo sets Version and Commit to the values provided by the linker. If those are empty, as they are after
// `go install`, it uses the build information embedded by Go.
func SetBuildInfo(version, commit string) {
	if info, ok := debug.ReadBuildInfo(); ok {
		if info.Main.Version != "(devel)" {
			version = cmp.Or(version, info.Main.Version)
		}
		for _, setting := range info.Settings {
			if setting.Key == "vcs.revision" {
				commit = cmp.Or(commit, setting.Value)
			}
		}
	}
	Version = cmp.Or(version, Version)
	Commit = cmp.Or(commit, Commit)
}

// VersionInfo is the output of `perch version`.
type VersionInfo struct {
	Version string `json:"version"`
	Commit  string `json:"commit"`
	// Kubernetes is the Kubernetes version whose rules are used to validate Pods.
	Kubernetes string `json:"kubernetes"`
	Go         string `json:"go"`
	Platform   string `json:"platform"`
}

// NewVersionCommand returns the version command.
func NewVersionCommand(o *Options) *cobra.Command {
	return WithOutputFlag(o, &cobra.Command{
		Use:     "version",
		Short:   "Print the perch version and the Kubernetes version used to validate Pods",
		Example: `  perch version -o json`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			v := VersionInfo{Version, Commit, kubernetesVersion(), runtime.Version(), runtime.GOOS + "/" + runtime.GOARCH}
			return WrapFailure(o.Print(cmd.OutOrStdout(), v, func(out io.Writer) error {
				_, err := fmt.Fprintf(out, "perch %s (commit %s, Kubernetes %s, %s, %s)\n", v.Version, v.Commit, v.Kubernetes, v.Go, v.Platform)
				return err
			}))
		},
	})
}

// kubernetesVersion returns the version of the Kubernetes module that render/podcheck uses for validation.
func kubernetesVersion() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if module.Path == "k8s.io/kubernetes" {
				return module.Version
			}
		}
	}
	return "unknown"
}
