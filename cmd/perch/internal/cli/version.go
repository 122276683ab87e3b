package cli

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

// Version and Commit identify this build. They are set by SetBuildInfo.
var Version, Commit = "devel", "unknown"

// pseudoVersionPattern matches the end of the version that Go gives to an untagged commit, and captures the commit
// (https://go.dev/ref/mod#pseudo-versions).
var pseudoVersionPattern = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})(\+dirty)?$`)

// SetBuildInfo sets Version and Commit to the values provided by the linker. If those are empty, as they are after
// `go install`, it derives them from the build information embedded by Go, and from the release that the source leads to.
func SetBuildInfo(release, version, commit string) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	builtVersion, builtCommit := describeBuild(release, info)
	Version = cmp.Or(version, builtVersion)
	Commit = cmp.Or(commit, builtCommit, Commit)
}

// describeBuild returns the tag of a build, or else a pre-release of the given release. The commit is empty if it is unknown.
func describeBuild(release string, info *debug.BuildInfo) (version, commit string) {
	switch match := pseudoVersionPattern.FindStringSubmatch(info.Main.Version); {
	case match != nil:
		commit = match[1]
		version = release + "-dev.g" + commit + match[2]
	case strings.HasPrefix(info.Main.Version, "v"):
		version = info.Main.Version
	default:
		version = release + "-dev"
	}
	for _, setting := range info.Settings {
		if setting.Key == "vcs.revision" {
			commit = setting.Value
		}
	}
	return version, commit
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
