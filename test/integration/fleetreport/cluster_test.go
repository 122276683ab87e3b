//go:build e2e

package fleetreport

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/framework/apiserver"
)

// cluster knows what nodes ask of it.
type cluster struct{ *apiserver.Cluster }

func startCluster(t *testing.T) *cluster {
	t.Helper()
	return &cluster{apiserver.Start(t, apiserver.Options{AuditPolicy: "apiVersion: audit.k8s.io/v1\nkind: Policy\nomitStages: [RequestReceived]\n" +
		"rules: [{level: Metadata, userGroups: [\"system:nodes\"]}, {level: None}]\n"})}
}

// asked is how often a node's credential was used, by the API server's own account.
func (c *cluster) asked(t *testing.T, name string) int {
	t.Helper()
	return strings.Count(string(c.AuditLog(t)), `"username":"system:node:`+name+`"`)
}
