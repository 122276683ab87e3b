package repocmd

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	utilversion "k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/container"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
	"github.com/perch-gitops/perch/nodeselect"
)

// inventoryFlags holds the values of --nodes and --var.
type inventoryFlags struct {
	path    string
	samples sampleVars
}

func (f *inventoryFlags) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.path, "nodes", "", "inventory `file` that lists the nodes (default: the nodes in the fleet file)")
	f.samples.addFlag(cmd)
}

func (f inventoryFlags) toOptions() review.Options {
	return review.Options{InventoryFile: f.path, Samples: nodeselect.Vars(f.samples)}
}

// sampleVars is the value of --var: the variables that stand in for node.vars of the agent configurations.
type sampleVars nodeselect.Vars

func (s *sampleVars) addFlag(cmd *cobra.Command) {
	cmd.Flags().Var(s, "var", "sample node variable as `key=value`, for nodes that set it in their agent configuration; may be repeated")
}

func (s *sampleVars) String() string { return "" }
func (s *sampleVars) Type() string   { return "key=value" }

// Set adds one variable. Unlike pflag's StringToString, it does not split at commas, which are common in values.
func (s *sampleVars) Set(text string) error {
	key, value, hasValue := strings.Cut(text, "=")
	if !hasValue {
		return errors.New("must have the form key=value")
	}
	if *s == nil {
		*s = sampleVars{}
	}
	(*s)[key] = value
	return nodeselect.Vars(*s).Validate()
}

// engineFlag is the value of --check-flags. All clusters of a repository share its engine, which is nil without the flag.
type engineFlag struct{ engine *container.Engine }

func (f *engineFlag) String() string { return "" }
func (f *engineFlag) Type() string   { return "engine" }

func (f *engineFlag) Set(name string) (err error) {
	f.engine, err = container.NewEngine(name)
	return err
}

// kubeletVersion is the value of --kubelet: the version of the oldest kubelet that must accept the Pods.
type kubeletVersion string

func (v *kubeletVersion) String() string { return string(*v) }
func (v *kubeletVersion) Type() string   { return "version" }

func (v *kubeletVersion) Set(text string) error {
	if _, err := utilversion.ParseMajorMinor(text); err != nil {
		return fmt.Errorf("%w; expected a version such as v1.34", err)
	}
	*v = kubeletVersion(text)
	return nil
}
