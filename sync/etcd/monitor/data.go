package monitor

import (
	"slices"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

// recordedGrowthDivisor makes the durable record follow the revision in steps of an eighth.
const recordedGrowthDivisor = 8

// selectPosition returns the confirmed position of the surveyed cluster, which is zero if there is none. If the endpoints
// belong to several clusters, it instead returns those that are not in the known one.
func selectPosition(survey etcd.Survey, knownClusterID string) (position state.DataPosition, foreign []string) {
	if len(survey.Endpoints) == 0 {
		return position, nil
	}
	isKnown := func(endpoint etcd.EndpointState) bool { return endpoint.Position.ClusterID == knownClusterID }
	clusterID := survey.Endpoints[max(0, slices.IndexFunc(survey.Endpoints, isKnown))].Position.ClusterID
	for _, endpoint := range survey.Endpoints {
		switch {
		case endpoint.Position.ClusterID != clusterID:
			foreign = append(foreign, endpoint.URL)
		case endpoint.Position.Revision > position.Revision:
			position = endpoint.Position
		}
	}
	if len(foreign) > 0 {
		return state.DataPosition{}, foreign
	}
	return position, nil
}

// advanceData returns the record after etcd was seen at next. observed is the position of the previous observation, which
// is more recent than that of the record, or zero.
func (m *Monitor) advanceData(data state.EtcdData, observed, next state.DataPosition) state.EtcdData {
	last := data.Position
	if etcd.DescribeLoss(last, observed) == "" {
		last = observed
	}
	reason := etcd.DescribeLoss(last, next)
	switch {
	case next.Revision == 0:
		return data
	case last.Revision == 0, etcd.WasRestored(m.StateDir, last, next), hasReturned(data.Loss, last, next):
		return state.EtcdData{Position: next}
	case reason != "" && data.Loss == nil:
		data.Loss = &state.DataLoss{Reason: reason, Before: last}
		data.Position = next
	case reason != "", next.Revision-data.Position.Revision > data.Position.Revision/recordedGrowthDivisor:
		data.Position = next
	}
	return data
}

// hasReturned reports whether the lost data is back, as when its disk has been mounted again. An etcd that started empty
// reaches the old revision too, but not in one leap.
func hasReturned(loss *state.DataLoss, last, next state.DataPosition) bool {
	if loss == nil || etcd.DescribeLoss(loss.Before, next) != "" {
		return false
	}
	return last.ClusterID != next.ClusterID || last.Revision < loss.Before.Revision/2
}
