package checks

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/sync/state"
)

func checkConfiguration(_ context.Context, n *Node) Result {
	path := n.options.ConfigPath
	editFix := "correct these settings in " + path + ", or the files that they refer to"
	switch {
	case errors.Is(n.ConfigErr, fs.ErrPermission):
		return failWithError(n.ConfigErr, "run this command as root")
	case n.ConfigErr != nil && config.CheckSourceSet(path) != nil:
		return fail("this node is not set up: "+path+" does not specify a repository", "run `perch setup --url URL`; if this machine is not a node, run the check on one")
	case n.ConfigErr != nil:
		return failWithError(n.ConfigErr, editFix)
	}
	problems := n.describeHostProblems(func(field string) bool {
		return !strings.HasPrefix(field, kubeletFields) && !strings.HasPrefix(field, secretsFields)
	})
	var failures []Result
	if problems != "" {
		failures = append(failures, fail(problems, editFix))
	}
	for _, problem := range n.accessProblems {
		fix := problem.Fix
		problem.Fix = ""
		failures = append(failures, fail(problem.StringWithFile(path), fix))
	}
	stored, _ := state.Read(n.Config.State.Dir) // The check of the next sync reports an unreadable state.
	if other, isOther := errors.AsType[*state.OtherNodeError](stored.CheckNode(n.Config.Node.Name)); isOther {
		failures = append(failures, fail(other.Problem(), other.Fix()))
	}
	return combine(failures, pass("%s is valid for node %s", path, n.Config.Node.Name))
}
