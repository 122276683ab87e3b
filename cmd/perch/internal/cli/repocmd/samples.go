package repocmd

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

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

// applyTo returns node with the sample values for the variables that it does not set.
func (s sampleVars) applyTo(node nodeselect.Node) nodeselect.Node {
	vars := nodeselect.Vars{}
	maps.Copy(vars, s)
	maps.Copy(vars, node.Vars)
	node.Vars = vars
	return node
}

// variablesFor returns the variables to render an overlay with if only the node's name is known.
func (s sampleVars) variablesFor(fleet nodeselect.Fleet, nodeName string) nodeselect.Vars {
	return fleet.Variables(s.applyTo(nodeselect.Node{Name: nodeName}))
}

// suggestSampleVars adds advice to the first undefined variable in err. It is meant for an overlay that was rendered
// without a real node.
func suggestSampleVars(err error) error {
	problems, _ := errors.AsType[render.Problems](err)
	i := slices.IndexFunc(problems, func(p render.Problem) bool { return p.UndefinedVariable != "" })
	if i < 0 {
		return err
	}
	problems = slices.Clone(problems) // A Batch returns the same problems for other nodes.
	problems[i].Message += fmt.Sprintf("; to check nodes that are not listed, pass a sample value with --var %s=VALUE", problems[i].UndefinedVariable)
	return problems
}

// isUnconfiguredNodeError reports whether err means only that the fleet file does not provide for a node: either no
// overlay matches it, or it lacks variables.
func isUnconfiguredNodeError(err error) bool {
	if problems, ok := errors.AsType[render.Problems](err); ok {
		return !slices.ContainsFunc(problems, func(p render.Problem) bool { return p.UndefinedVariable == "" })
	}
	return errors.As(err, new(*nodeselect.NoMatchError))
}
