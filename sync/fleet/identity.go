package fleet

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// Identity tells an operator which cluster a command has reached.
type Identity struct {
	// Context is the context of the kubeconfig. It is empty for the identity of an agent.
	Context string `json:"context,omitempty"`
	Server  string `json:"server,omitempty"`
	// Paths lists the directories in the repository that the nodes follow. The root is ".". The list is empty if no node has
	// published one.
	Paths []string `json:"paths,omitempty"`
}

func (i Identity) String() string {
	text := "path " + cmp.Or(strings.Join(i.Paths, " and "), "unknown")
	if i.Context != "" {
		text += ", context " + i.Context
	}
	if i.Server != "" {
		text += ", " + i.Server
	}
	return sanitize.Text(text, maxMessageBytes)
}

// WrongClusterError reports that the nodes follow another directory than Config.ExpectedPath.
type WrongClusterError struct {
	Identity Identity
	Expected string
}

func (e *WrongClusterError) Error() string {
	return fmt.Sprintf("the nodes of this cluster (%s) do not follow the path %s", e.Identity, e.Expected)
}

// Identify returns the identity of a cluster, with a *WrongClusterError if it is not the expected one.
func Identify(ctx context.Context, c Config) (Identity, error) {
	client, err := newAPIClient(c, defaultTimeouts.request)
	if err != nil {
		return Identity{}, err
	}
	defer client.Close()
	members, _, listErr := client.listNodesPage(ctx, newPageQuery(LabelGroup, peerSampleSize))
	identity, err := c.identify(members)
	return identity, cmp.Or(listErr, err)
}

// identify accepts a cluster in which any node follows the expected directory, because nodes move to another one in turn.
func (c Config) identify(members []Member) (identity Identity, err error) {
	identity.Context, identity.Server = c.DescribeContext()
	for _, m := range members {
		if m.HasPath {
			identity.Paths = append(identity.Paths, cmp.Or(m.Path, rootPath))
		}
	}
	slices.Sort(identity.Paths)
	identity.Paths = slices.Compact(identity.Paths)
	if c.ExpectedPath != "" && len(identity.Paths) > 0 && !slices.Contains(identity.Paths, c.ExpectedPath) {
		err = &WrongClusterError{Identity: identity, Expected: c.ExpectedPath}
	}
	return identity, err
}

// Summarize is like String, but omits the path of a repository that holds only one cluster.
func (i Identity) Summarize() string {
	return strings.TrimPrefix(i.String(), "path "+rootPath+", ")
}
