package etcd

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/state"
)

// Survey is what a node's own member, or else the endpoints of its API server, report about their clusters.
type Survey struct {
	// Endpoints lists those that have responded.
	Endpoints []EndpointState
	// LacksQuorum is true only with evidence. A credential that is rejected or unreadable is none, nor is a member on this
	// node that is down, because the others may work.
	LacksQuorum bool
}

// EndpointState is the response of one endpoint.
type EndpointState struct {
	URL string
	// Position has a revision only if a quorum has confirmed it, because a member may lag behind.
	Position state.DataPosition

	hasLeader bool
}

// Survey queries the endpoints concurrently, for at most Config.Timeout, which outlasts an election.
func (e *Client) Survey(ctx context.Context, installed render.Manifests, files MountedFiles) Survey {
	var sources []localMember
	var locateErr error
	storage, isExternal := findExternalStorage(installed, files)
	if isExternal {
		sources, locateErr = e.locateEndpoints(storage)
	} else if member, err := SelectMember(installed); err == nil {
		if local, err := e.locateMember(member.Pod); err == nil {
			sources = []localMember{local}
		}
	}
	states := make([]EndpointState, len(sources))
	errs := make([]error, len(sources))
	var requests sync.WaitGroup
	for i, source := range sources {
		requests.Go(func() { states[i], errs[i] = e.surveyEndpoint(ctx, source) })
	}
	requests.Wait()

	survey := Survey{Endpoints: slices.DeleteFunc(states, func(s EndpointState) bool { return s.URL == "" })}
	err := errors.Join(errs...)
	isRejected := locateErr != nil || errors.Is(err, errTLS) || errors.Is(err, errAccessDenied)
	isKnown := !isRejected && (isExternal || len(survey.Endpoints) > 0)
	survey.LacksQuorum = isKnown && !slices.ContainsFunc(survey.Endpoints, func(s EndpointState) bool { return s.hasLeader })
	return survey
}

// surveyEndpoint sends all requests over one connection, so that a load balancer passes them to the same member. The state
// has a URL if the member has responded, even if there is an error.
func (e *Client) surveyEndpoint(ctx context.Context, source localMember) (result EndpointState, err error) {
	ctx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	err = source.dialer.call(ctx, source.endpoint, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		maintenance := etcdserverpb.NewMaintenanceClient(conn)
		status, err := maintenance.Status(ctx, &etcdserverpb.StatusRequest{})
		if err != nil {
			return err
		}
		result.URL = source.endpoint
		result.Position.ClusterID = strconv.FormatUint(status.GetHeader().GetClusterId(), 16)
		result.hasLeader = status.GetLeader() != 0
		// This returns once the member has applied all that was committed (MemberList in server/etcdserver/server.go).
		request := &etcdserverpb.MemberListRequest{Linearizable: true}
		if _, err := etcdserverpb.NewClusterClient(conn).MemberList(ctx, request); err != nil {
			return err
		}
		result.hasLeader = true
		status, err = maintenance.Status(ctx, &etcdserverpb.StatusRequest{})
		result.Position.Revision = status.GetHeader().GetRevision()
		return err
	})
	return result, err
}
