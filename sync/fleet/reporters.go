package fleet

import (
	"cmp"
	"context"
	"net/url"
	"strconv"
)

// LabelReporter marks the nodes that are configured to post commit statuses. Nodes with the same value post the same
// statuses.
const LabelReporter = "perch/reporter"

const (
	// maxActiveReporters is the number of nodes that post the same statuses. If the same agent configuration is used
	// on a thousand nodes, they must not all read the whole fleet and exhaust the Git host's rate limit.
	maxActiveReporters = 3
	reporterPageSize   = 10
)

// IsActiveReporter reports whether this node should post commit statuses. It should unless enough Ready nodes with the
// same ReporterID precede it by name, which is the order in which the API server lists them.
func IsActiveReporter(ctx context.Context, c Config) (bool, error) {
	client, err := newAPIClient(c, defaultTimeouts.request)
	if err != nil {
		return false, err
	}
	defer client.Close()
	query := url.Values{"labelSelector": {LabelReporter + "=" + c.ReporterID}, "limit": {strconv.Itoa(reporterPageSize)}}
	ahead := 0
	for {
		reporters, continueToken, err := client.listNodesPage(ctx, query)
		if err != nil {
			return false, err
		}
		for _, reporter := range reporters {
			if reporter.Name >= c.Node {
				return true, nil
			}
			if reporter.Ready && !reporter.IsAgentStopped { // The label outlasts an agent that is removed.
				ahead++
			}
			if ahead == maxActiveReporters {
				return false, nil
			}
		}
		if continueToken == "" {
			return true, nil
		}
		query.Set("continue", continueToken)
	}
}

// SetReporterID replaces Config.ReporterID. The next status publishes it.
func (c *Cluster) SetReporterID(id string) { c.reporterID.Store(&id) }

func (c *Cluster) readReporterID() string { return *cmp.Or(c.reporterID.Load(), &c.config.ReporterID) }
