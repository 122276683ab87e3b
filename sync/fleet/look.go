package fleet

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// Fleet is what can be read of a fleet in its cluster, at one time.
type Fleet struct {
	Time    time.Time // by the API server's clock, since the local one may be wrong
	Members []Member  // whose agents ask for slots
	Slots   []rule.Slot
	Control rule.Control
	Gone    map[string]bool // which holders of slots have no Node any more
	Broken  []rule.Node     // in no group, and have blocked a commit that others want, according to their Nodes or to slots
	Silent  []string        // control-plane nodes on which no agent has said that it asks for slots
}

// Look reads a fleet. It needs only the right to read Nodes and Leases.
func Look(ctx context.Context, c Config) (Fleet, error) {
	f := Fleet{Time: time.Now()}
	cluster, err := connect(c, usual.request)
	if err != nil {
		return f, err
	}
	defer cluster.close()
	if f.Members, err = cluster.nodes(ctx, LabelGroup); err != nil {
		return f, err
	}
	if f.Slots, err = cluster.slots(ctx); err != nil {
		return f, err
	}
	if !cluster.clock.IsZero() {
		f.Time = cluster.clock
	}
	if len(f.Members)+len(f.Slots) == 0 {
		if err := cluster.namespace(ctx); err != nil {
			return f, err
		}
	}
	if f.Control, err = cluster.control(ctx); err != nil {
		return f, err
	}
	if f.Gone, err = cluster.gone(ctx, f.Slots, f.Members); err != nil {
		return f, err
	}
	wanted := func(commit string) bool {
		return slices.ContainsFunc(f.Members, func(m Member) bool { return m.Wanted == commit })
	}
	if f.Broken, err = cluster.departed(ctx, f.Slots, wanted); err != nil {
		return f, err
	}
	for _, said := range []string{LabelBlocked, LabelRolledBack + ",!" + LabelBlocked} { // agents refuse what was rolled back there, too
		outside, err := cluster.nodes(ctx, said+",!"+LabelGroup)
		if err != nil {
			return f, err
		}
		for _, node := range outside {
			if slices.ContainsFunc(node.AllBlocked(), func(b rule.Block) bool { return wanted(b.Commit) }) {
				f.Broken = append(f.Broken, node.Node)
			}
		}
	}
	silent, err := cluster.nodes(ctx, controlPlane+",!"+LabelGroup)
	for _, node := range silent {
		f.Silent = append(f.Silent, node.Name)
	}
	return f, err
}

const controlPlane = "node-role.kubernetes.io/control-plane"

// namespace returns an error if the namespace is known to be missing.
func (c *client) namespace(ctx context.Context) error {
	if err := c.get(ctx, "/api/v1/namespaces/"+url.PathEscape(c.Namespace), &metav1.PartialObjectMetadata{}); answered(err, http.StatusNotFound) {
		return c.noNamespace()
	}
	return nil
}

func (c *client) noNamespace() error {
	return fmt.Errorf("there is no namespace %s, where the rollout slots of a fleet are kept: kubectl apply -f examples/cluster/namespace.yaml makes it; or name another one with --namespace", c.Namespace)
}
