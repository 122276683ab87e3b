package etcd

import (
	"context"
	"testing"

	"github.com/perch-gitops/perch/render"
)

func TestClient_ReportsTheDataFormat(t *testing.T) {
	for name, test := range map[string]struct {
		cluster splitCluster
		want    string
	}{
		"a member with a leader": {splitCluster{leaders: allFollow, storageVersion: "3.6.0"}, "3.6.0"},
		"a member without one":   {splitCluster{leaders: noneFollows, storageVersion: "3.6.0"}, "3.6.0"},
		"an enabled downgrade":   {splitCluster{leaders: allFollow, storageVersion: "3.5.0", isDowngrading: true}, "3.5.0"},
		"a member that is down":  {splitCluster{leaders: localIsDown, storageVersion: "3.6.0"}, "<nil>"},
		"a member before 3.6":    {splitCluster{leaders: allFollow}, "<nil>"},
	} {
		scenario{cluster: test.cluster}.run(t, name, func(ctx context.Context, t *testing.T, client *Client) {
			got := client.DataFormat(ctx, render.Manifest{Pod: newLocalPod()})
			if got.StorageVersion.String() != test.want || got.IsDowngradeEnabled != test.cluster.isDowngrading {
				t.Errorf("DataFormat() = %+v, want version %s", got, test.want)
			}
		})
	}
}
