// Package monitor watches this node's etcd member beside the agent's loop: how full its database is, whether it has its
// quorum and its data, whether the other members respond and are still in its cluster, and whether a restart should
// defragment it. On a control-plane node without a member, it watches the etcd of the API server. Its findings are only
// reported, and delay no change.
package monitor

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"time"

	"k8s.io/utils/ptr"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	// interval is the time between two observations.
	interval = time.Minute
	// unhealthyInterval lets the status show a recovery soon.
	unhealthyInterval = 10 * time.Second
)

// Monitor observes one member. It is safe for concurrent use.
type Monitor struct {
	Etcd                  *etcd.Client
	StateDir, ManifestDir string
	Files                 etcd.MountedFiles
	// Defragments is true if the agent may restart the member to defragment it.
	Defragments bool

	mutex sync.Mutex
	// current is nil if the node has no member, or if it has never responded.
	current *state.EtcdObservation
	isKnown bool
	plan    defragmentationPlan
	// lastRestart is the last restart for a defragmentation, or nil.
	lastRestart *state.Defragmentation
}

// Run observes the member until ctx is done, and passes each observation to publish.
func (m *Monitor) Run(ctx context.Context, publish func(*state.EtcdObservation)) {
	for {
		m.observe(ctx)
		observation := m.Observation()
		publish(observation)
		pause := interval
		if observation.IsUnhealthy() {
			pause = unhealthyInterval
		}
		if !wait.Sleep(ctx, pause) {
			return
		}
	}
}

// Observation returns the last observation, which may be from an earlier process, or nil.
func (m *Monitor) Observation() *state.EtcdObservation {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	if !m.isKnown {
		m.current = state.ReadEtcdObservation(m.StateDir)
		m.isKnown = true
	}
	return m.current
}

// Inspect returns a new observation, or nil if there is no etcd or it has never responded. It stores nothing.
func (m *Monitor) Inspect(ctx context.Context, installed render.Manifests) *state.EtcdObservation {
	return m.inspect(ctx, installed).observation
}

// inspection is the result of one round of requests.
type inspection struct {
	observation *state.EtcdObservation
	// respondingMember is this node's member if it has responded.
	respondingMember *render.Manifest
	// advanceData updates the durable record. It is nil if the record is recent enough.
	advanceData func(state.EtcdData) state.EtcdData
}

func (m *Monitor) observe(ctx context.Context) {
	scan, err := manifestdir.New(m.ManifestDir).Scan()
	if err != nil {
		return // The agent's loop reports this.
	}
	result := m.inspect(ctx, scan.Pods())
	if ctx.Err() != nil {
		return
	}
	if result.advanceData != nil {
		// After a failure, the observation still reports a loss, and the next one tries again.
		_ = state.UpdateEtcdData(m.StateDir, result.advanceData)
	}
	m.store(result.observation)
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.plan = defragmentationPlan{}
	if m.Defragments && result.respondingMember != nil {
		m.plan = m.planDefragmentation(*result.respondingMember, *result.observation)
	}
}

func (m *Monitor) inspect(ctx context.Context, installed render.Manifests) (result inspection) {
	// Both are read before the requests, or an agent in another process could record a newer position in between.
	previous := m.Observation()
	data := state.ReadEtcdData(m.StateDir)
	lastPosition := ptr.Deref(previous, state.EtcdObservation{}).Position

	member, err := etcd.SelectMember(installed)
	isExternal := errors.Is(err, etcd.ErrExternal)
	if previous != nil && previous.IsExternal != isExternal {
		previous = nil
	}
	switch {
	case isExternal:
		result.observation = m.inspectExternal(ctx, installed, previous)
	case err == nil:
		result = m.inspectMember(ctx, member, previous)
	}
	if result.observation == nil {
		return result
	}

	var survey etcd.Survey
	if isExternal || result.respondingMember != nil {
		survey = m.Etcd.Survey(ctx, installed, m.Files)
	}
	position, foreign := selectPosition(survey, data.Position.ClusterID)
	advanced := m.advanceData(data, lastPosition, position)
	if advanced != data {
		result.advanceData = func(stored state.EtcdData) state.EtcdData { return m.advanceData(stored, lastPosition, position) }
	}
	result.observation.LacksQuorum = survey.LacksQuorum
	result.observation.Foreign = append(result.observation.Foreign, foreign...)
	result.observation.Position = cmp.Or(position, lastPosition)
	result.observation.Loss = ptr.Deref(advanced.Loss, state.DataLoss{}).Reason
	return result
}

// inspectMember describes this node's member. While the member does not respond, its last values remain.
func (m *Monitor) inspectMember(ctx context.Context, member render.Manifest, previous *state.EtcdObservation) (result inspection) {
	next := ptr.Deref(previous, state.EtcdObservation{})
	if usage, err := m.Etcd.Usage(ctx, member.Pod); err == nil {
		next.EtcdUsage = usage
		result.respondingMember = &member
	} else if previous == nil {
		return result
	}
	m.compareClusters(ctx, member, &next)
	result.observation = &next
	return result
}

// compareClusters finds the members that respond with the ID of another cluster. A member that has returned after a restore
// never gets a quorum, so its ID is read from its data, and the others are remembered from before.
func (m *Monitor) compareClusters(ctx context.Context, member render.Manifest, o *state.EtcdObservation) {
	clusterID := etcd.LocateData(member).ClusterID()
	if membership, err := m.Etcd.Membership(ctx, member.Pod); err == nil {
		clusterID = membership.ClusterID
		if i := slices.IndexFunc(membership.Members, func(m etcd.Member) bool { return m.ID == membership.Local }); i >= 0 {
			o.Name = membership.Members[i].Name
		}
		o.Others = nil
		for _, other := range membership.RemoteMembers() {
			o.Others = append(o.Others, state.EtcdMember{ID: other.ID, Name: other.Name, ClientURLs: other.ClientURLs})
		}
	}
	probes, _ := m.Etcd.Probe(ctx, member.Pod, etcd.ToMembers(o.Others)) // Without certificates, no member is seen.
	o.Lost = findLostMembers(o.Lost, probes)
	o.Foreign = nil
	o.IsOutdated = false
	for _, other := range probes {
		if clusterID != 0 && other.ClusterID != 0 && other.ClusterID != clusterID {
			o.Foreign = append(o.Foreign, other.Name)
			// A restore raises the revision above that of the old cluster.
			o.IsOutdated = o.IsOutdated || other.Revision > o.Revision+etcd.MinRevisionBump/2
		}
	}
}

// findLostMembers returns the members that do not respond. One without a name has never started, and is still joining.
func findLostMembers(previous map[string]time.Time, probes []etcd.ProbeResult) map[string]time.Time {
	lost := map[string]time.Time{}
	for _, probe := range probes {
		if probe.ClusterID == 0 && probe.Name != "" {
			lost[probe.Name] = cmp.Or(previous[probe.Name], state.Now())
		}
	}
	if len(lost) == 0 {
		return nil
	}
	return lost
}

func (m *Monitor) store(next *state.EtcdObservation) {
	m.mutex.Lock()
	isChanged := !reflect.DeepEqual(m.current, next)
	m.current = next
	m.mutex.Unlock()
	if isChanged {
		_ = state.SaveEtcdObservation(m.StateDir, next) // The file is advisory, and this process keeps the values.
	}
}

// Advise returns the problems in the last observation.
func (m *Monitor) Advise() []lifecycle.Advice {
	advice := Advise(m.Observation())
	m.mutex.Lock()
	defer m.mutex.Unlock()
	if m.plan.obstacle != nil {
		advice = append(advice, *m.plan.obstacle)
	}
	return advice
}
